package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

var (
	// commandList matches the list of subcommands in a help text, and commandLine one of them.
	commandList = regexp.MustCompile(`\n[\w ]*Commands:\n(?:  .*\n)+`)
	commandLine = regexp.MustCompile(`(?m)^  (\S+)`)
	metricName  = regexp.MustCompile(`^(apportion_[a-z0-9_]*[a-z0-9]|DCGM_FI_\w+)$`)
)

// list prints the names that can be found without help: all but routes, reasons and hidden
// commands and flags.
func list(ctx context.Context, dir string) error {
	values, err := readSchema()
	if err != nil {
		return err
	}
	p, err := buildPrograms(ctx, dir)
	if err != nil {
		return err
	}
	built, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	lines := values.lines()
	for _, file := range built {
		commands, err := p.describe(ctx, []string{file.Name()})
		if err != nil {
			return err
		}
		lines = append(lines, commands...)
		if file.Name() == "apportion" {
			continue // It links the metrics of others, and reads some.
		}
		names, err := literals(ctx, file.Name())
		if err != nil {
			return err
		}
		for name := range names {
			if metricName.MatchString(name) {
				lines = append(lines, "metric "+file.Name()+" "+name)
			}
		}
	}
	slices.Sort(lines)
	_, err = fmt.Println(strings.Join(lines, "\n"))
	return err
}

// describe returns the lines of a command, its flags and its subcommands.
func (p programs) describe(ctx context.Context, command []string) ([]string, error) {
	name := strings.Join(command, " ")
	help, err := p.help(ctx, command)
	if err != nil {
		return nil, fmt.Errorf("%s --help: %w", name, err)
	}
	lines := []string{"command " + name}
	for _, flag := range flagsIn(help) {
		if flag != "--help" && flag != "-h" {
			lines = append(lines, "flag "+name+" "+flag)
		}
	}
	for _, match := range commandLine.FindAllStringSubmatch(strings.Join(commandList.FindAllString(help, -1), ""), -1) {
		below, err := p.describe(ctx, append(slices.Clip(command), match[1]))
		if err != nil {
			return nil, err
		}
		lines = append(lines, below...)
	}
	return lines, nil
}
