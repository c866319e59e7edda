// Package migoutputs gives tests the figures that people have published of real cards with MIG.
package migoutputs

import (
	_ "embed"
	"encoding/csv"
	"strconv"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/products"
)

//go:embed outputs.tsv
var table string

// Row is a MIG profile of a card, or the whole card. It maps the names of columns to the values that are known.
type Row map[string]string

// Read returns all rows.
func Read(t testing.TB) (rows []Row) {
	t.Helper()
	reader := csv.NewReader(strings.NewReader(table))
	reader.Comma = '\t'
	reader.Comment = '#'
	lines, err := reader.ReadAll()
	if err != nil {
		t.Fatal(err)
	}

	for _, line := range lines[1:] {
		row := Row{}
		for i, value := range line {
			if value != "-" {
				row[lines[0][i]] = value
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// Over returns a profile with the row's figures, and with those of another where the row has none.
func (r Row) Over(t testing.TB, p products.Profile) products.Profile {
	t.Helper()
	number := func(text string) float64 {
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	p.Name = r["profile"]
	p.MemoryMiB = uint64(number(r["memory_gib"]) * 1024)
	for column, field := range map[string]*int{
		"id": &p.ID, "max_instances": &p.MaxInstances, "multiprocessors": &p.Multiprocessors, "copy": &p.Engines.Copy,
		"decoders": &p.Engines.Decoder, "encoders": &p.Engines.Encoder, "jpeg": &p.Engines.JPEG, "ofa": &p.Engines.OFA,
	} {
		if text, known := r[column]; known {
			*field = int(number(text))
		}
	}

	if starts, size, known := strings.Cut(r["placements"], ":"); known {
		p.Placements = products.Placements{Size: int(number(size))}
		for start := range strings.SplitSeq(strings.Trim(starts, "{}"), ",") {
			p.Placements.Starts = append(p.Placements.Starts, int(number(start)))
		}
	}
	return p
}
