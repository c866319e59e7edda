package report

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"apportion.dev/apportion/pkg/util/display"
)

// Control sequences of terminals (ECMA-48).
const (
	cursorHome  = "\x1b[H"
	clearToLine = "\x1b[K"
	clearBelow  = "\x1b[J"
)

// screen shows what a watch sees: in a terminal it replaces the previous output, elsewhere it
// is appended.
type screen struct {
	options       *Options
	out           io.Writer
	terminal      bool
	width, height int

	shown bool
	// last is what was shown last, without ages.
	last string
}

// show shows a view, unless it looks like the last one. When the watch begins it fails for
// names that match nothing.
func (s *screen) show(v View) error {
	// Something that exists now may go away later: then nobody holds it.
	if !s.shown && len(s.options.selected(v)) == 0 {
		if err := s.options.checkNames(v); err != nil {
			return err
		}
	}
	var same bytes.Buffer
	if err := s.options.render(&same, v, time.Time{}, 0); err != nil {
		return err
	}
	identity := s.options.problem(v) + "\n" + same.String()
	if s.shown && identity == s.last {
		return nil
	}
	s.shown, s.last = true, identity
	now := s.options.Now()
	if s.terminal {
		// The size of the window may have changed.
		s.width, s.height, s.terminal = s.options.Terminal(s.out)
	}
	var text bytes.Buffer
	if err := s.options.render(&text, v, now, s.width); err != nil {
		return err
	}
	if s.options.forPeople() {
		return s.showTable(v, now, text.String())
	}
	if s.options.Output == YAML {
		text.WriteString("---\n")
	}
	_, err := s.out.Write(text.Bytes())
	return err
}

// showTable shows a table below the time and the problem.
func (s *screen) showTable(v View, now time.Time, table string) error {
	text := now.Format(time.RFC3339) + "\n"
	if problem := s.options.problem(v); problem != "" {
		text += display.Visible(strings.ReplaceAll(problem, "\n", " ")) + "\n"
	}
	text += cmp.Or(table, display.Visible(s.options.nothing(v))+"\n")
	if !s.terminal {
		_, err := io.WriteString(s.out, text+"\n")
		return err
	}
	_, err := io.WriteString(s.out, cursorHome+strings.Join(s.fit(text), clearToLine+"\r\n")+clearToLine+"\r\n"+clearBelow)
	return err
}

// fit cuts off what does not fit into the terminal, and says how much that is.
func (s *screen) fit(text string) []string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	// The cursor sits on the line after the last.
	room, used := s.height-1, 0
	for i, line := range lines {
		rows := 1
		if s.width > 0 {
			rows = max(1, (utf8.RuneCountInString(line)+s.width-1)/s.width)
		}
		left := len(lines) - i - 1
		if used+rows > room || used+rows == room && left > 0 {
			return append(lines[:i:i], fmt.Sprintf("... %d more lines: --gpu, --node, --namespace and --pod show less", left+1))
		}
		used += rows
	}
	return lines
}
