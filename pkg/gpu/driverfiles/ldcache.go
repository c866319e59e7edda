package driverfiles

import (
	"bytes"
	"encoding/binary"
	"os"
	"path"
	"runtime"
	"slices"
)

// caches are the dynamic linker's caches in a root. Talos keeps glibc in a directory of its own.
var caches = []string{"etc/ld.so.cache", "usr/local/glibc/etc/ld.so.cache"}

// The format of the cache, from glibc's sysdeps/generic/dl-cache.h. Before glibc 2.32 a table in
// an older format precedes the header. The header has the number of entries after its magic. An
// entry begins with its flags, and the offsets from the header of its name and of its path.
const (
	cacheMagic      = "glibc-ld.so.cache1.1"
	cacheHeaderSize = 48
	cacheEntrySize  = 24
)

// cacheFlags marks the entries for glibc on this architecture, as opposed to 32-bit libraries.
var cacheFlags = map[string]uint32{"amd64": 0x0303, "arm64": 0x0a03}[runtime.GOARCH]

// cachedDirs returns the directories, within root, of the wanted libraries in its caches. A cache
// that is missing or damaged lists nothing, which is also how the dynamic linker treats it.
func cachedDirs(root string, wanted func(name string) bool) []string {
	var dirs []string
	for _, cache := range caches {
		file, _, err := resolve(root, cache)
		if err != nil {
			continue
		}
		if data, err := os.ReadFile(file); err == nil {
			dirs = append(dirs, parseCache(data, wanted)...)
		}
	}
	return dirs
}

func parseCache(data []byte, wanted func(name string) bool) []string {
	start := bytes.Index(data, []byte(cacheMagic))
	if start < 0 || len(data)-start < cacheHeaderSize {
		return nil
	}
	data = data[start:]
	text := func(field []byte) string {
		offset := min(uint64(binary.LittleEndian.Uint32(field)), uint64(len(data)))
		value, _, _ := bytes.Cut(data[offset:], []byte{0})
		return string(value)
	}
	var dirs []string
	entries := data[cacheHeaderSize:]
	for n := binary.LittleEndian.Uint32(data[len(cacheMagic):]); n > 0 && len(entries) >= cacheEntrySize; n-- {
		entry := entries[:cacheEntrySize]
		entries = entries[cacheEntrySize:]
		if binary.LittleEndian.Uint32(entry) != cacheFlags || !wanted(text(entry[4:])) {
			continue
		}
		if dir := path.Dir(text(entry[8:])); path.IsAbs(dir) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
