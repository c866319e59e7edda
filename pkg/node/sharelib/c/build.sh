#!/bin/sh
# Compiles the memory library to the file $1, with the compiler $CC and the further flags $CFLAGS.
set -eu
cc=${CC:-cc}
sources=$(dirname "$0")

# This needs no helper functions from the compiler's own library.
case $($cc -dumpmachine) in
aarch64*) atomics=-mno-outline-atomics ;;
*) atomics= ;;
esac

# No C library is linked, so the result loads with that of any image. "-z defs" then fails the build
# for each import that is not weak, which would keep a program without a C library from starting.
# shellcheck disable=SC2086 # The variables are lists of words.
exec $cc -std=gnu11 -O2 -Wall -Wextra -Wno-missing-field-initializers -shared -fPIC -fvisibility=hidden \
	-nostdlib -fno-stack-protector -U_FORTIFY_SOURCE $atomics ${CFLAGS:-} \
	-Wl,-z,defs,-z,now,-z,relro,-z,noexecstack,--hash-style=both -s -o "$1" "$sources"/*.c
