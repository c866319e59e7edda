package userfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"

	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	strictjson "sigs.k8s.io/json"
)

// Document is one document of a file.
type Document struct {
	// Number counts from 1, without the documents that have nothing but comments.
	Number int
	// Line is that of the file on which its content starts, from 1.
	Line int

	text   []byte
	isJSON bool
	parser *parser
}

// Documents cuts the result of [Text] where kubectl's decoder does: after each of several JSON
// objects in a row, and at lines of "---". That decoder itself tells no lines, and holds a whole list
// in memory many times over. What YAML allows and kubectl refuses is read too: directives, and
// content on the line of "---".
//
// An error starts with "document N: ", and ends the sequence.
func Documents(text []byte) iter.Seq2[Document, error] {
	return func(yield func(Document, error) bool) {
		s := splitter{rest: text, line: 1}
		p := &parser{aliasBytes: minAliasBytes + aliasFactor*len(text)}
		if utilyaml.IsJSONBuffer(text) && !json.Valid(text) {
			s.stream = json.NewDecoder(bytes.NewReader(text))
		}
		for number := 1; ; number++ {
			d, err := s.next(number)
			if err != nil {
				yield(Document{}, fmt.Errorf("document %d: %w", number, err))
				return
			}
			d.Number, d.parser = number, p
			if d.text == nil || !yield(d, nil) {
				return
			}
		}
	}
}

// JSON returns the document as JSON; "null" if it is empty. Warnings name text that does not count,
// as it would not for kubectl, such as the first of two equal keys.
func (d Document) JSON() (raw []byte, warnings []string, err error) {
	if d.isJSON {
		return d.text, nil, nil
	}
	return d.parser.toJSON(d.text, d.Line)
}

// splitter is a position in a file.
type splitter struct {
	rest []byte
	line int
	// stream reads JSON objects in a row. It is nil from where the text is not JSON.
	stream *json.Decoder
}

func (s *splitter) take(n int) []byte {
	taken := s.rest[:n:n]
	s.rest, s.line = s.rest[n:], s.line+lineFeeds(taken)
	return taken
}

// next returns the document that has the given number. At the end it has no text.
func (s *splitter) next(number int) (Document, error) {
	if s.stream == nil {
		return s.nextYAML()
	}
	start := s.stream.InputOffset()
	err := s.stream.Decode(new(span))
	content := bytes.TrimSpace(s.rest)
	switch {
	case errors.Is(err, io.EOF):
		return Document{}, nil
	case err == nil:
		value := bytes.TrimSpace(s.take(int(s.stream.InputOffset() - start)))
		return Document{Line: s.line - lineFeeds(value), text: value, isJSON: true}, nil
	case number > 2 && !bytes.HasPrefix(content, separator):
		return Document{}, jsonError(s.rest, s.line)
	}
	// YAML may start with a brace too, and may follow a document of JSON.
	s.stream = nil
	return s.nextYAML()
}

var separator = []byte("---")

func (s *splitter) nextYAML() (Document, error) {
	for len(s.rest) > 0 {
		line := firstLine(s.rest)
		content := bytes.TrimSpace(line)
		if after, isSeparator := bytes.CutPrefix(line, separator); isSeparator {
			content = bytes.TrimSpace(after)
			if !isBlank(content) && after[0] != ' ' && after[0] != '\t' {
				return Document{}, fmt.Errorf("line %d: %.20q does not separate documents: write three dashes on a line of their own", s.line, bytes.TrimSpace(line))
			}
		}
		if !isBlank(content) && line[0] != '%' && string(content) != "..." {
			break
		}
		s.take(len(line))
	}
	if len(s.rest) == 0 {
		return Document{}, nil
	}
	end := bytes.Index(s.rest, []byte("\n---")) + 1
	if end == 0 {
		end = len(s.rest)
	}
	d := Document{Line: s.line}
	d.text = s.take(end)
	if content := bytes.TrimPrefix(d.text, separator); utilyaml.IsJSONBuffer(content) && json.Valid(content) {
		d.text, d.isJSON = bytes.TrimSpace(content), true
	}
	return d, nil
}

// firstLine includes the line feed.
func firstLine(text []byte) []byte {
	if end := bytes.IndexByte(text, '\n'); end >= 0 {
		return text[:end+1]
	}
	return text
}

// isBlank says whether a line without its leading space is empty or a comment.
func isBlank(content []byte) bool { return len(content) == 0 || content[0] == '#' }

// span is like [json.RawMessage], but stays a part of the input, which may be large.
type span []byte

// UnmarshalJSON implements [json.Unmarshaler].
func (s *span) UnmarshalJSON(data []byte) error {
	*s = data
	return nil
}

// jsonError says why text, which starts on the given line, is not JSON.
func jsonError(text []byte, line int) error {
	err := json.Unmarshal(text, new(span))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line += lineFeeds(text[:max(0, syntax.Offset-1)])
	}
	return fmt.Errorf("json: line %d: %w", line, err)
}

// MaxSingleBytes is the size of the largest file that [Single] reads.
const MaxSingleBytes = 8 << 20

// Single returns as JSON a file that has one document, in any encoding that [Text] reads; "null" if
// it has none. It is for this project's own formats, which need not be as lenient as kubectl: text
// that would not count is an error.
func Single(data []byte) ([]byte, error) {
	if len(data) > MaxSingleBytes {
		return nil, fmt.Errorf("it is larger than %d MiB: leave out what is not needed", MaxSingleBytes>>20)
	}
	text, err := Text(data)
	if err != nil {
		return nil, err
	}
	var value any
	for d, err := range Documents(text) {
		if err != nil {
			return nil, err
		}
		if d.Number > 1 {
			return nil, fmt.Errorf("line %d starts a second document: join them, or give each a file of its own", d.Line)
		}
		raw, warnings, err := d.JSON()
		if err != nil {
			return nil, err
		}
		if len(warnings) > 0 {
			return nil, errors.New(warnings[0])
		}
		duplicates, err := strictjson.UnmarshalStrict(raw, &value, strictjson.DisallowDuplicateFields)
		if err != nil {
			return nil, err
		}
		if len(duplicates) > 0 {
			return nil, fmt.Errorf("%w: remove one", duplicates[0])
		}
	}
	return json.Marshal(value)
}
