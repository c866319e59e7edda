package gpumetrics

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"apportion.dev/apportion/pkg/util/userfile"
)

// mostLines is many times the number of DCGM's fields.
const mostLines = 10000

// ParseCSV reads a list of fields as dcgm-exporter has them: lines of the form "name,
// type, help", with comments after #. It returns the names of known fields and of others,
// each once and in the order of the file. Types and help texts are not used: known fields
// have their own. So only the first entry of a line is read, whichever
// separator a spreadsheet has written.
func ParseCSV(from io.Reader) (known, unknown []string, err error) {
	file, err := userfile.Read(from)
	if err == nil {
		file, err = userfile.Text(file)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the list of fields: %w", err)
	}
	number := 0
	for line := range strings.Lines(string(file)) {
		number++
		if number > mostLines {
			return nil, nil, fmt.Errorf("read the list of fields: it has more than %d lines; check that it is the right file", mostLines)
		}

		name, err := firstEntry(line)
		if err != nil {
			return nil, nil, fmt.Errorf("read the list of fields: line %d: %w", number, err)
		}
		if name == "" {
			continue
		}

		list := &unknown
		if _, ok := lookup(name); ok {
			list = &known
		}
		if !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
	}
	return known, unknown, nil
}

// firstEntry returns the name with which a line begins. It is empty for a comment, and for a line of only separators.
func firstEntry(line string) (string, error) {
	words := strings.FieldsFunc(line, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;"`, r) })
	if len(words) == 0 || strings.HasPrefix(words[0], "#") {
		return "", nil
	}

	if before, _, _ := strings.Cut(line, words[0]); strings.ContainsAny(before, ",;") {
		return "", errors.New("its first entry is empty; begin each line with a field's name")
	}
	if len(words) > 1 && strings.HasPrefix(words[1], "DCGM_") {
		return "", fmt.Errorf("%.80q is its second entry; begin a line with each field's name", words[1])
	}
	return words[0], nil
}
