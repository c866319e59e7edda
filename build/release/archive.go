package release

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// member is a file of an archive. The same members give the same bytes: archives are sorted,
// and have a fixed time and no owner.
type member struct {
	name    string
	mode    fs.FileMode
	content []byte
	// sameAs names an earlier member with the same content, which a tar then holds once.
	sameAs string
}

func sorted(members []member) []member {
	return slices.SortedFunc(slices.Values(members), func(a, b member) int { return strings.Compare(a.name, b.name) })
}

// tarGz packs the members into the directory dir of a compressed tar.
func tarGz(dir string, members []member) ([]byte, error) {
	var packed bytes.Buffer
	compressor := gzip.NewWriter(&packed)
	w := tar.NewWriter(compressor)
	for _, m := range sorted(members) {
		header := &tar.Header{Typeflag: tar.TypeReg, Name: dir + "/" + m.name, Mode: int64(m.mode), ModTime: time.Unix(0, 0)}
		if m.sameAs != "" {
			header.Typeflag, header.Linkname, m.content = tar.TypeLink, dir+"/"+m.sameAs, nil
		}
		header.Size = int64(len(m.content))
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(m.content); err != nil {
			return nil, err
		}
	}
	err := errors.Join(w.Close(), compressor.Close())
	return packed.Bytes(), err
}

// zipped packs the members into the directory dir of a zip file.
func zipped(dir string, members []member) ([]byte, error) {
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	for _, m := range sorted(members) {
		// The format's times begin in 1980.
		header := &zip.FileHeader{Name: dir + "/" + m.name, Method: zip.Deflate, Modified: time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)}
		header.SetMode(m.mode)
		file, err := w.CreateHeader(header)
		if err != nil {
			return nil, err
		}
		if _, err := file.Write(m.content); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return packed.Bytes(), err
}
