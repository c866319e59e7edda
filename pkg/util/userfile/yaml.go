package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	yamlv2 "go.yaml.in/yaml/v2"
	yamlv3 "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"
)

// MaxYAMLBytes is the size of the largest document of YAML, or item of a list that [Objects] reads
// item by item. Parsing takes about 30 times the memory.
const MaxYAMLBytes = 32 << 20

// The aliases of a file may stand for minAliasBytes and aliasFactor times the file's size. A value
// counts as its text and valueBytes.
const (
	minAliasBytes = 16 << 20
	aliasFactor   = 4
	valueBytes    = 32
)

var errAliases = fmt.Errorf("its aliases stand for more than %d MiB: use fewer aliases", minAliasBytes>>20)

// parser converts the YAML of one file.
type parser struct {
	// aliasBytes is what aliases may still stand for.
	aliasBytes int
}

var startsLikeJSON = regexp.MustCompile(`^\s*\{\s*"`)

// toJSON converts YAML that starts on the given line of its file, with kubectl's library.
func (p *parser) toJSON(text []byte, line int) (raw []byte, warnings []string, err error) {
	if len(text) > MaxYAMLBytes {
		if startsLikeJSON.Match(text) {
			return nil, nil, jsonError(text, line)
		}
		return nil, nil, fmt.Errorf("it is larger than %d MiB: write several documents, or a List as kubectl prints it", MaxYAMLBytes>>20)
	}
	if !bytes.HasSuffix(text, []byte("\n")) {
		text = slices.Concat(text, []byte("\n"))
	}
	if err := p.countAliases(text); err != nil {
		return nil, nil, err
	}
	// Only a text with equal keys, or with keys that a merge has too, is parsed more than once.
	if raw, err = yaml.YAMLToJSONStrict(text); err != nil {
		if raw, err = yaml.YAMLToJSON(text); err != nil {
			return nil, nil, yamlError(text, line, err)
		}
		warnings = lostKeys(text, line)
	}
	if hasTextAfterEnd(text) {
		warnings = append(warnings, fmt.Sprintf("the document that starts on line %d is followed by text that does not count: put --- between them, or correct the indentation", line))
	}
	return raw, warnings, nil
}

// CheckAliases refuses YAML whose aliases stand for too much. It is for text that another library
// will parse.
func CheckAliases(text []byte) error {
	return (&parser{aliasBytes: minAliasBytes + aliasFactor*len(text)}).countAliases(text)
}

// countAliases is called before aliases are expanded. The library bounds their number, but not the
// length of what they repeat.
func (p *parser) countAliases(text []byte) error {
	if !hasName(text, '&') || !hasName(text, '*') {
		return nil
	}
	sizes := map[*yamlv3.Node]int{}
	var size func(n *yamlv3.Node) int
	size = func(n *yamlv3.Node) int {
		if n.Alias != nil {
			if p.aliasBytes >= 0 {
				p.aliasBytes -= sizes[n.Alias]
			}
			return sizes[n.Alias]
		}
		total := valueBytes + len(n.Value)
		for i := 0; i < len(n.Content) && p.aliasBytes >= 0; i++ {
			total += size(n.Content[i])
		}
		if n.Anchor != "" {
			sizes[n] = total
		}
		return total
	}
	for decoder, first := yamlv3.NewDecoder(bytes.NewReader(text)), true; p.aliasBytes >= 0; first = false {
		var root yamlv3.Node
		if err := decoder.Decode(&root); err != nil {
			if first && yamlv2.Unmarshal(text, new(unread)) == nil && !errors.Is(err, io.EOF) {
				return err // It would be expanded without having been counted.
			}
			return nil // The end, or a mistake that the conversion reports.
		}
		size(&root)
	}
	return errAliases
}

// hasName says whether text has the sign of an anchor or alias before what could be its name.
func hasName(text []byte, sign byte) bool {
	for {
		at := bytes.IndexByte(text, sign)
		if at < 0 || at == len(text)-1 {
			return false
		}
		text = text[at+1:]
		if c := text[0]; c == '_' || c == '-' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' {
			return true
		}
	}
}

// unread takes any YAML without expanding it.
type unread struct{}

// UnmarshalYAML implements [yamlv2.Unmarshaler].
func (*unread) UnmarshalYAML(func(any) error) error { return nil }

var startsWithKey = regexp.MustCompile(`^(- |[a-zA-Z]+:\s)`)

// hasTextAfterEnd says whether something follows the first document, where the conversion stops.
func hasTextAfterEnd(text []byte) bool {
	if startsWithKey.Match(text) && !bytes.Contains(text, []byte("\n...")) {
		return false // A block without indentation ends with the text.
	}
	decoder := yamlv2.NewDecoder(bytes.NewReader(text))
	return decoder.Decode(new(unread)) == nil && !errors.Is(decoder.Decode(new(unread)), io.EOF)
}

// lostKeys names the keys whose values do not count: the first of two equal ones, and one that stands
// before a merge which has it too. Text starts on the given line, and its aliases are known to be few.
func lostKeys(text []byte, line int) (warnings []string) {
	var root yamlv3.Node
	if err := yamlv3.Unmarshal(text, &root); err != nil {
		return []string{fmt.Sprintf("the document that starts on line %d has a key twice: remove one", line)}
	}
	for queue := []*yamlv3.Node{&root}; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		queue = append(queue, n.Content...)
		if n.Kind != yamlv3.MappingNode {
			continue
		}
		if at := secondObject(n); at > 0 && n == root.Content[0] {
			return []string{fmt.Sprintf("line %d starts another object, so the one before it does not count: put a line with --- between objects", at+line-1)}
		}
		lines := map[string]int{}
		for pair := range slices.Chunk(n.Content, 2) {
			key, at := pair[0].Value, pair[0].Line+line-1
			if pair[0].Tag == "!!merge" {
				for _, merged := range keysOf(pair[1]) {
					if first, found := lines[merged]; found {
						warnings = append(warnings, fmt.Sprintf("line %d: key %.60q is replaced by the merge on line %d: move it below <<", first, merged, at))
					}
				}
				continue
			}
			if first, found := lines[key]; found {
				warnings = append(warnings, fmt.Sprintf("line %d: key %.60q appears again on line %d: remove one", first, key, at))
			}
			lines[key] = at
		}
	}
	return warnings
}

// secondObject is the line of the first repeated key of a mapping that has apiVersion and kind twice, or 0.
func secondObject(n *yamlv3.Node) (line int) {
	counts := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		counts[pair[0].Value]++
		if line == 0 && counts[pair[0].Value] > 1 {
			line = pair[0].Line
		}
	}
	if counts["apiVersion"] < 2 || counts["kind"] < 2 {
		return 0
	}
	return line
}

// keysOf are the keys that the value of a merge key brings.
func keysOf(n *yamlv3.Node) (keys []string) {
	if n.Alias != nil {
		return keysOf(n.Alias)
	}
	for i, child := range n.Content {
		switch isKey := i%2 == 0; {
		case n.Kind == yamlv3.SequenceNode:
			keys = append(keys, keysOf(child)...)
		case isKey && child.Tag == "!!merge":
			keys = append(keys, keysOf(n.Content[i+1])...)
		case isKey:
			keys = append(keys, child.Value)
		}
	}
	return keys
}

// causes are usual reasons why a text is not YAML, which the parser's errors do not name.
var causes = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`(?m)^ *\t`), "is indented with a tab: use spaces"},
	{regexp.MustCompile(`[\x{a0}\x{2007}\x{202f}\x{3000}]`), "has a no-break or wide space: use plain spaces"},
	{regexp.MustCompile(`[\x00-\x08\x0b-\x1f\x7f]`), "has a control character: remove it"},
	{regexp.MustCompile(`\{\{`), "looks like a template: render it first, as with helm template"},
	{regexp.MustCompile("(?m)^```"), "is Markdown: remove it"},
	{regexp.MustCompile(`[\x{2018}\x{2019}\x{201c}\x{201d}]`), "has a typographic quote: use plain quotes"},
}

// yamlError gives an error of the conversion the line numbers of the file, and a likely cause.
func yamlError(text []byte, line int, err error) error {
	if startsLikeJSON.Match(text) {
		err = jsonError(text, line)
	} else if _, again := yaml.YAMLToJSON(slices.Concat(bytes.Repeat([]byte("\n"), line-1), text)); again != nil {
		err = again
	}
	message := fmt.Sprintf("%.300s", strings.Join(strings.Fields(err.Error()), " "))
	for _, cause := range causes {
		if at := cause.pattern.FindIndex(text); at != nil {
			return fmt.Errorf("%s; line %d %s", message, line+lineFeeds(text[:at[0]]), cause.advice)
		}
	}
	return errors.New(message)
}
