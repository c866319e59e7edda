package main

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// released has a list of names for each release. Lines are never changed or removed.
//
//go:embed released/*.txt
var released embed.FS

// checkNames looks up each line of the lists in the programs and the chart of the working tree.
func checkNames(ctx context.Context, dir string) ([]string, error) {
	lines, err := releasedLines()
	if err != nil {
		return nil, err
	}
	values, err := readSchema()
	if err != nil {
		return nil, err
	}
	p, err := buildPrograms(ctx, dir)
	if err != nil {
		return nil, err
	}
	var broken []string
	for _, line := range lines {
		words := strings.Fields(line)
		if len(words) < 2 || len(words) < 3 && words[0] != "command" && words[0] != "value" {
			return nil, fmt.Errorf("incomplete line %q in hack/compat/released", line)
		}
		var found bool
		switch kind, rest := words[0], words[1:]; kind {
		case "command":
			found = p.hasCommand(ctx, rest)
		case "flag":
			found = p.hasFlag(ctx, rest[:len(rest)-1], rest[len(rest)-1])
		case "value":
			found = values.accepts(rest[0], rest[1:])
		case "route", "metric", "reason":
			found, err = p.hasNames(ctx, rest[0], rest[1:])
		default:
			err = fmt.Errorf("unknown kind of line %q in hack/compat/released", line)
		}
		if err != nil {
			return nil, err
		}
		if !found {
			broken = append(broken, line)
		}
	}
	fmt.Printf("    %d names\n", len(lines))
	return broken, nil
}

// releasedLines returns the lines of all lists, sorted, without comments and duplicates.
func releasedLines() ([]string, error) {
	files, err := fs.Glob(released, "released/*.txt")
	if err != nil {
		return nil, err
	}
	var lines []string
	for _, file := range files {
		data, err := released.ReadFile(file)
		if err != nil {
			return nil, err
		}
		lines = append(lines, strings.Split(string(data), "\n")...)
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" || line[0] == '#' })
	slices.Sort(lines)
	return slices.Compact(lines), nil
}
