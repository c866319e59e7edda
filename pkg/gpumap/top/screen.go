package top

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gdamore/tcell/v3"
	"github.com/gdamore/tcell/v3/color"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/util/display"
)

var colors = map[gpumap.State]color.Color{gpumap.Free: color.Green, gpumap.Blocked: color.Olive, gpumap.Broken: color.Red}

type screen struct {
	tcell.Screen
	View
	// top and left are how far the table is scrolled, and page how many lines show.
	top, left, page int
	typing          bool
}

// Run shows each new map on a screen that is not initialized yet, until the user quits or the
// context ends. newest behaves like [feed.Feed.Map].
func Run(ctx context.Context, terminal tcell.Screen, newest func() (*gpumap.Map, <-chan struct{}), v View) error {
	if err := terminal.Init(); err != nil {
		return fmt.Errorf("use the terminal: %w; specify --once for plain text", err)
	}
	defer terminal.Fini()

	s := &screen{Screen: terminal, View: v}
	for {
		m, newer := newest()
		s.draw(m)
		select {
		case <-ctx.Done():
			return nil
		case <-newer:
		case event, open := <-terminal.EventQ():
			if key, is := event.(*tcell.EventKey); !open || is && s.press(key) {
				return nil
			}
		}
	}
}

func (s *screen) press(e *tcell.EventKey) (quit bool) {
	const far, sideways = 1 << 30, 20
	s.top += map[tcell.Key]int{tcell.KeyDown: 1, tcell.KeyUp: -1, tcell.KeyPgDn: s.page, tcell.KeyPgUp: -s.page, tcell.KeyEnd: far, tcell.KeyHome: -far}[e.Key()]
	s.left = max(0, s.left+map[tcell.Key]int{tcell.KeyRight: sideways, tcell.KeyLeft: -sideways}[e.Key()])
	switch key, typed := e.Key(), []rune(s.Filter); {
	case key == tcell.KeyEscape:
		s.typing, s.Filter = false, ""
	case key == tcell.KeyEnter:
		s.typing = false
	case s.typing && key == tcell.KeyBackspace:
		s.Filter = string(typed[:max(0, len(typed)-1)])
	case key != tcell.KeyRune:
		return key == tcell.KeyCtrlC
	case s.typing:
		s.Filter += e.Str()
	case e.Str() == "/":
		s.typing = true
	case e.Str() == "s":
		s.Order, s.top = Orders[(slices.Index(Orders, s.Order)+1)%len(Orders)], 0
	case e.Str() == "q":
		return true
	}
	return false
}

func (s *screen) draw(m *gpumap.Map) {
	s.Clear()
	width, height := s.Size()
	head, rows, plain := summary(m), s.rows(m), tcell.StyleDefault
	for y, line := range head {
		s.PutStrStyled(0, y, line, plain.Bold(true))
	}
	s.page = max(0, height-len(head)-2)
	s.top = max(0, min(s.top, len(rows)-s.page))
	shown, table := rows[s.top:min(len(rows), s.top+s.page)], [][]string{header}
	for _, r := range shown {
		table = append(table, r.cells)
	}
	for i, line := range strings.Split(strings.TrimSuffix(display.Columns(table, 2), "\n"), "\n") {
		style := plain.Reverse(true)
		if i > 0 {
			style = plain.Foreground(colors[shown[i-1].state])
		}
		s.PutStrStyled(0, len(head)+i, string([]rune(line + strings.Repeat(" ", s.left+width))[s.left:]), style)
	}
	foot := fmt.Sprintf("%d of %d   q quit   arrows scroll   s sort: %s   / filter: %s", len(rows), m.Totals.GPUs, s.Order, display.Visible(s.Filter))
	s.PutStrStyled(0, height-1, foot, plain.Bold(s.typing))
	if s.HideCursor(); s.typing {
		s.ShowCursor(len([]rune(foot)), height-1)
	}
	s.Show()
}
