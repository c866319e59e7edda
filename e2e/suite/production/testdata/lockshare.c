// This program does what the memory library does over a real NVIDIA driver, which the guest lacks: it reads
// a share's file and holds a read lock on it. It also prints the library from which it has ioctl.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

int main(int argc, char **argv) {
	if (argc != 2)
		errx(2, "specify the file of one share");

	Dl_info library;
	if (!dladdr(dlsym(RTLD_DEFAULT, "ioctl"), &library))
		errx(1, "no library has ioctl");
	printf("ioctl is in %s\n", library.dli_fname);

	char size[32] = "";
	int file = open(argv[1], O_RDONLY);
	if (file < 0 || read(file, size, sizeof size - 1) < 0)
		err(1, "read %s", argv[1]);

	struct flock own = {.l_type = F_RDLCK, .l_len = 1};
	struct flock others = {.l_type = F_WRLCK};
	if (fcntl(file, F_SETLK, &own) != 0 || fcntl(file, F_GETLK, &others) != 0)
		err(1, "lock %s", argv[1]);
	printf("locked a share of %s", size);
	return 0;
}
