package userfile

import (
	"bytes"
	"regexp"
	"slices"
)

// cutItems stands for the items in the frame of a list. It is YAML and JSON.
const cutItems = `["cut out"]`

// list is the text of a list in YAML, cut by the look of its lines. A cut in the wrong place, such as
// inside a quoted string, leaves a part that cannot be parsed.
type list struct {
	// frame is the document with cutItems in place of the items.
	frame []byte
	items [][]byte
	// linesBefore is how many lines precede the first item.
	linesBefore int
	// flow says that each item ends with "}, {" or "}],", and lacks its opening brace.
	flow bool
}

// cutList cuts a document that looks like the output of kubectl get -o yaml or -o kyaml.
func cutList(text []byte) (list, bool) {
	if bytes.HasPrefix(text, []byte("{\n")) {
		return cutFlowList(text)
	}
	return cutBlockList(text)
}

// standAlone makes an item a list of one.
func (l list) standAlone(item []byte) []byte {
	if l.flow {
		return slices.Concat([]byte("[{"), item[:bytes.LastIndexByte(item, '}')], []byte("}]\n"))
	}
	return item
}

var (
	itemsKey  = regexp.MustCompile(`^items: *( #.*)?\n`)
	blockItem = regexp.MustCompile(`^-\s`)
)

func cutBlockList(text []byte) (l list, found bool) {
	key := 0
	if !bytes.HasPrefix(text, []byte("items:")) {
		key = bytes.Index(text, []byte("\nitems:")) + 1
	}
	keyLine := itemsKey.Find(firstLine(text[key:]))
	if keyLine == nil {
		return l, false
	}
	// An item runs from its dash to the next line that is not indented further.
	start, end, itemIndent := -1, key+len(keyLine), 0
	for line := range bytes.Lines(text[end:]) {
		content := bytes.TrimLeft(line, " ")
		indent := len(line) - len(content)
		if !isBlank(bytes.TrimSuffix(content, []byte("\n"))) && (start < 0 || indent <= itemIndent) {
			if !blockItem.Match(content) || start >= 0 && indent < itemIndent {
				if indent > 0 {
					return l, false
				}
				break
			}
			if start < 0 {
				l.linesBefore, itemIndent = lineFeeds(text[:end]), indent
			} else {
				l.items = append(l.items, text[start:end])
			}
			start = end
		}
		end += len(line)
	}
	if start < 0 {
		return l, false
	}
	l.items = append(l.items, text[start:end])
	l.frame = slices.Concat(text[:key], []byte("items: "+cutItems+"\n"), text[end:])
	return l, true
}

func cutFlowList(text []byte) (l list, found bool) {
	const between, last = "\n  }, {\n", "\n  }],\n"
	before, rest, found := bytes.Cut(text, []byte("\n  items: [{\n"))
	end := bytes.Index(rest, []byte(last))
	if !found || end < 0 {
		return l, false
	}
	end += len(last)
	return list{
		frame: slices.Concat(before, []byte("\n  items: "+cutItems+",\n"), rest[end:]),
		items: bytes.SplitAfter(rest[:end], []byte(between)), linesBefore: lineFeeds(before) + 2, flow: true,
	}, true
}
