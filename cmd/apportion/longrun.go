package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/pkg/util/display"
)

// stoppable makes a command return as soon as its context ends, as on Ctrl-C or SIGTERM, even while
// it is blocked in a read or busy in a library. It is for commands that have nothing to clean up: the
// work goes on until the program exits.
func stoppable(run func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, done := cmd.Context(), make(chan error, 1)
		go func() { done <- run(cmd, args) }()
		select {
		case err := <-done:
			if err == nil || ctx.Err() == nil {
				return err
			}
		case <-ctx.Done():
		}
		return fmt.Errorf("stopped: %w", context.Cause(ctx))
	}
}

// longRun is like stoppable, for a command whose input may be large. It saves memory, and shows
// progress if stderr is a terminal.
func longRun(line *progressLine, memory *memorySaver, run func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if width, _, ok := terminalSize(cmd.ErrOrStderr()); ok {
			line.start(cmd.ErrOrStderr(), width)
		}
		defer line.end()
		ctx, cancel := context.WithCancel(cmd.Context())
		defer cancel()
		go memory.run(ctx, planningHeap)
		return stoppable(run)(cmd, args)
	}
}

// showingProgress has a command show on a terminal that it is reading, until it prints something.
func showingProgress(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		out, isFile := cmd.OutOrStdout().(*os.File)
		notes, _ := cmd.ErrOrStderr().(*os.File)
		width, _, isTerminal := terminalSize(cmd.ErrOrStderr())
		if !isFile || !isTerminal {
			return run(cmd, args)
		}

		line := &progressLine{}
		line.start(notes, width)
		defer line.end()
		line.set("reading the cluster")
		cmd.SetOut(endsProgress{out, line})
		cmd.SetErr(endsProgress{notes, line})
		return run(cmd, args)
	}
	return cmd
}

// endsProgress erases a line of progress before it writes.
type endsProgress struct {
	file *os.File
	line *progressLine
}

func (e endsProgress) Write(p []byte) (int, error) {
	e.line.end()
	return e.file.Write(p)
}

func (e endsProgress) Fd() uintptr { return e.file.Fd() }

// A run that is over within progressDelay shows no progress.
const (
	progressDelay    = time.Second
	progressInterval = 200 * time.Millisecond
)

// progressLine is a line of a terminal that says what a long run is doing. Until it is started it
// shows nothing.
type progressLine struct {
	mutex sync.Mutex
	out   io.Writer
	width int
	timer *time.Timer
	began time.Time
	// text is what to show next, shown the number of characters on the line now.
	text  string
	shown int
}

func (p *progressLine) start(out io.Writer, width int) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.out, p.width, p.began, p.timer = out, width, time.Now(), time.AfterFunc(progressDelay, p.paint)
}

// set says what is being done.
func (p *progressLine) set(format string, args ...any) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.out != nil {
		p.text = fmt.Sprintf(format, args...)
	}
}

func (p *progressLine) paint() {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.out == nil {
		return
	}
	// Before the first text, somebody may be typing the input.
	if p.text != "" {
		text := []rune(fmt.Sprintf("%s %s", time.Since(p.began).Truncate(time.Second), display.Line(p.text)))
		if p.width > 0 {
			text = text[:min(len(text), p.width-1)] // A line that wraps cannot be overwritten.
		}
		fmt.Fprintf(p.out, "\r%-*s", p.shown, string(text))
		p.shown = max(p.shown, len(text))
	}
	p.timer.Reset(progressInterval)
}

// end erases the line, which must happen before anything else is printed.
func (p *progressLine) end() {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.out == nil {
		return
	}
	if p.shown > 0 {
		fmt.Fprintf(p.out, "\r%*s\r", p.shown, "")
	}
	p.timer.Stop()
	p.out = nil
}
