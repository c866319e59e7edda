package main

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"apportion.dev/apportion/pkg/metrics/gpumetrics"
)

// programs are those of the working tree, built into dir.
type programs struct {
	dir string
	// flags are those that the help of each command shows.
	flags map[string][]string
	// names are the string literals of each program that was asked about.
	names map[string]map[string]bool
}

func buildPrograms(ctx context.Context, dir string) (programs, error) {
	_, err := output(ctx, ".", nil, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", dir+"/", "./cmd/...")
	return programs{dir: dir, flags: map[string][]string{}, names: map[string]map[string]bool{}}, err
}

// help runs a command with --help, so that it parses its arguments and does nothing else.
func (p programs) help(ctx context.Context, command []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(p.dir, command[0]), command[1:]...)
	cmd.Args = append(append(cmd.Args, "--help"), args...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// hasCommand says whether the help is the command's own: for an unknown one it is its parent's.
func (p programs) hasCommand(ctx context.Context, command []string) bool {
	out, err := p.help(ctx, command)
	return err == nil && regexp.MustCompile(`Usage:\s+`+regexp.QuoteMeta(strings.Join(command, " "))+`\s`).MatchString(out)
}

// hasFlag says whether a command parses a flag, hidden or not. A flag that ends in "=" takes a value.
func (p programs) hasFlag(ctx context.Context, command []string, flag string) bool {
	key := strings.Join(command, " ")
	if _, known := p.flags[key]; !known {
		out, err := p.help(ctx, command)
		if err != nil {
			return false
		}
		p.flags[key] = flagsIn(out)
	}
	if slices.Contains(p.flags[key], flag) {
		return true
	}
	name, takesValue := strings.CutSuffix(flag, "=")
	out, err := p.help(ctx, command, name)
	if takesValue {
		return err != nil && strings.Contains(out, "flag needs an argument")
	}
	return err == nil
}

// flagLine matches a flag in a help text: its short name, its name, and the type of its value.
var flagLine = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w.-]+)(?:\[=\S*\])?( \S.*?)?(?:  |$)`)

// flagsIn returns the flags that a help text lists.
func flagsIn(help string) []string {
	_, listing, _ := strings.Cut(help, "\nFlags:\n")
	var flags []string
	for _, match := range flagLine.FindAllStringSubmatch(listing, -1) {
		suffix := ""
		if match[3] != "" && !strings.Contains(match[3], "[=") {
			suffix = "="
		}
		flags = append(flags, match[2]+suffix)
		if match[1] != "" {
			flags = append(flags, match[1]+suffix)
		}
	}
	return flags
}

// hasNames says whether the parts of a route, a metric's name or a reason are string literals in
// the packages of this module that a program links, or the exporter's fields.
func (p programs) hasNames(ctx context.Context, program string, parts []string) (bool, error) {
	if p.names[program] == nil {
		names, err := literals(ctx, program)
		if err != nil {
			return false, err
		}
		p.names[program] = names
	}
	return !slices.ContainsFunc(parts, func(part string) bool { return !p.names[program][part] }), nil
}

// method matches the start of a ServeMux pattern such as "GET /metrics".
var method = regexp.MustCompile(`^[A-Z]+ /`)

func literals(ctx context.Context, program string) (map[string]bool, error) {
	const files = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	paths, err := output(ctx, ".", nil, "go", "list", "-deps", "-f", files, "./cmd/"+program)
	if err != nil {
		return nil, err
	}
	found := map[string]bool{}
	if program == "apportion-exporter" {
		for _, field := range gpumetrics.Fields() {
			found[field.Name] = true
		}
	}
	for _, path := range strings.FieldsFunc(paths, func(r rune) bool { return r == '\n' }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for node := range ast.Preorder(file) {
			literal, ok := node.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING {
				continue
			}
			text, err := strconv.Unquote(literal.Value)
			if err != nil {
				return nil, err
			}
			found[method.ReplaceAllString(text, "/")] = true
		}
	}
	return found, nil
}
