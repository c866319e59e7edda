package manual

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan  = regexp.MustCompile("`[^`\n]*`")
	link      = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading   = regexp.MustCompile(`(?m)^#{1,6} (.+)$`)
	// notInAnchor is what GitHub drops from a heading to form its anchor.
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
	// pagePath is how code, templates and messages refer to a page of the manual.
	pagePath = regexp.MustCompile(`(?:^|[\s"'(/])(docs/[a-z/-]+\.md(?:#[a-z0-9-]+)?)`)
)

// eachFile visits the text of the files with one of the extensions, outside hidden and built directories.
func eachFile(t *testing.T, tree fs.FS, extensions []string, visit func(name, text string)) {
	t.Helper()
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "bin" || name == "_out" || name != "." && entry.Name()[0] == '.'):
			return fs.SkipDir
		case !entry.Type().IsRegular() || !slices.Contains(extensions, path.Ext(name)):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		if err == nil {
			visit(name, string(text))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// resolves reports whether a file exists and has the heading that follows "#", if there is one.
func resolves(tree fs.FS, target string) bool {
	file, anchor, _ := strings.Cut(target, "#")
	if anchor == "" {
		_, err := fs.Stat(tree, file)
		return err == nil
	}
	text, err := fs.ReadFile(tree, file)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1), func(m []string) bool {
		return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor
	})
}

// brokenLinks lists the relative links in Markdown files that do not resolve.
func brokenLinks(t *testing.T, tree fs.FS) []string {
	t.Helper()
	var broken []string
	eachFile(t, tree, []string{".md"}, func(name, text string) {
		prose := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(text, ""), "")
		for _, m := range link.FindAllStringSubmatch(prose, -1) {
			target := path.Join(path.Dir(name), m[1])
			if strings.HasPrefix(m[1], "#") {
				target = name + m[1]
			}
			if !strings.Contains(m[1], ":") && !resolves(tree, target) {
				broken = append(broken, fmt.Sprintf("%s: %s", name, m[1]))
			}
		}
	})
	return broken
}

func TestBrokenLinksAreFound(t *testing.T) {
	tree := fstest.MapFS{
		"a/one.md": {Data: []byte("# One\n[ok](#one) [ok](../two.md#the-nodes-api) [ok](../a/) [ok](https://example.com/x)\n" +
			"[`bad`](gone.md) [bad](#two) [bad](../two.md#comment) [bad](../../two.md) `[code](x)`\n")},
		"two.md": {Data: []byte("## The node's `API`\n```sh\n# comment\n[code](x)\n```\n")},
	}
	want := []string{"a/one.md: gone.md", "a/one.md: #two", "a/one.md: ../two.md#comment", "a/one.md: ../../two.md"}
	if got := brokenLinks(t, tree); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEveryRelativeLinkResolves(t *testing.T) {
	for _, broken := range brokenLinks(t, os.DirFS("../../..")) {
		t.Errorf("broken link in %s", broken)
	}
}

func TestCodeAndChartNamePagesThatExist(t *testing.T) {
	tree := os.DirFS("../../..")
	eachFile(t, tree, []string{".go", ".yaml", ".json", ".tpl", ".txt"}, func(name, text string) {
		for line := range strings.Lines(text) {
			if !strings.Contains(line, "docs/") || strings.Contains(line, "https://") {
				continue
			}
			for _, m := range pagePath.FindAllStringSubmatch(line, -1) {
				if !resolves(tree, m[1]) {
					t.Errorf("%s names %s, which does not exist", name, m[1])
				}
			}
		}
	})
}

func TestTheReferenceListsExactlyTheMetricsOfTheCode(t *testing.T) {
	tree := os.DirFS("../../..")
	page, err := fs.ReadFile(tree, "docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	literal := regexp.MustCompile(`"(apportion_[a-z_]*[a-z])"`)
	inCode := map[string]bool{}
	eachFile(t, tree, []string{".go"}, func(name, text string) {
		if strings.HasSuffix(name, "_test.go") || !strings.HasPrefix(name, "pkg/") && !strings.HasPrefix(name, "cmd/") {
			return
		}
		for _, m := range literal.FindAllStringSubmatch(text, -1) {
			inCode[m[1]] = true
			if !strings.Contains(string(page), "| `"+m[1]+"` |") {
				t.Errorf("the reference lacks %s of %s", m[1], name)
			}
		}
	})
	for _, m := range regexp.MustCompile("\\| `(apportion_\\w+)` \\|").FindAllSubmatch(page, -1) {
		if !inCode[string(m[1])] {
			t.Errorf("the reference lists %s, which no component has", m[1])
		}
	}
}
