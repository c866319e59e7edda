package try

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/user"
	"regexp"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/util/display"
)

// outcome is that of one step.
type outcome string

const (
	passed outcome = "pass"
	failed outcome = "FAIL"
	notRun outcome = "not run"
)

// reportWidth is that of a default terminal.
const reportWidth = 80

// cannotShow is the error of a step that this machine can neither pass nor fail.
type cannotShow string

func (c cannotShow) Error() string { return string(c) }

// report prints a row for each step, and keeps the rows and the details for a file.
type report struct {
	// remaining are the planned steps that have no row yet.
	remaining        []string
	counts           map[outcome]int
	summary, details strings.Builder
	// private are the words that the file must not have.
	private []string
}

func (r *report) print(text string) {
	fmt.Print(text)
	r.summary.WriteString(text)
}

// say prints a paragraph.
func (r *report) say(format string, values ...any) {
	r.print(display.Wrap(display.Line(fmt.Sprintf(format, values...)), "", "", reportWidth))
}

func (r *report) row(step string, o outcome, text string) {
	r.remaining = slices.DeleteFunc(r.remaining, func(s string) bool { return s == step })
	r.counts[o]++
	start := fmt.Sprintf("%-9s%-22s", o, step)
	wrap := func(text string) string {
		return display.Wrap(display.Line(text), start, strings.Repeat(" ", len(start)), reportWidth)
	}
	fmt.Print(wrap(text))
	// A list of processes could not be recognized across lines.
	r.summary.WriteString(wrap(Anonymize(text, nil)))
}

// step runs one step, which returns what it saw, and reports whether it passed. A step that is
// interrupted gets no row, and so counts as not run.
func (r *report) step(ctx context.Context, name string, run func(context.Context) (string, error)) bool {
	if ctx.Err() != nil {
		return false
	}

	seen, err := run(ctx)
	if err == nil {
		r.row(name, passed, seen)
	} else if reason, is := errors.AsType[cannotShow](err); is {
		r.row(name, notRun, string(reason))
	} else if ctx.Err() == nil {
		r.row(name, failed, err.Error())
	}
	return err == nil
}

// attach adds a section to the file only.
func (r *report) attach(title, text string, err error) {
	fmt.Fprintf(&r.details, "\n== %s\n%s\n", title, strings.TrimSpace(text))
	if err != nil {
		fmt.Fprintln(&r.details, "Error:", err)
	}
}

func (r *report) attachJSON(title string, value any) {
	data, err := json.Marshal(value)
	r.attach(title, string(data), err)
}

// finish gives the remaining steps their rows, and writes the file.
func (r *report) finish(ctx context.Context) error {
	reason := "an earlier step failed"
	if ctx.Err() != nil {
		reason = "the test was interrupted"
	}
	for len(r.remaining) > 0 {
		r.row(r.remaining[0], notRun, reason)
	}
	r.print("\n")
	r.say("%d passed, %d failed, %d not run. NVML's memory limits and MPS are not part of this test.", r.counts[passed], r.counts[failed], r.counts[notRun])

	const pattern = "apportion-report-*.txt"
	file, err := os.CreateTemp(".", pattern)
	if err != nil {
		file, err = os.CreateTemp("", pattern)
	}
	if err == nil {
		_, err = file.WriteString(Anonymize(r.summary.String()+r.details.String(), r.private))
		// Whoever ran sudo must be able to read it.
		err = errors.Join(err, file.Chmod(0o644), file.Close())
	}
	if err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	fmt.Printf("The report is in %s.\nNothing was sent anywhere. Please read the report, even if all went well, and\nattach it to a new issue of the kind \"GPU report\" in the project's repository.\n", file.Name())
	return nil
}

// PrivateNames are those of the host and the user. A name that cannot be read here is not in the report either.
func PrivateNames() []string {
	host, _ := os.Hostname()
	short, _, _ := strings.Cut(host, ".")
	names := []string{host, short, os.Getenv("USER"), os.Getenv("SUDO_USER")}
	if current, err := user.Current(); err == nil {
		names = append(names, current.Username)
	}
	return names
}

var (
	wholeUUID     = regexp.MustCompile(`(?i)([0-9a-f]{8})(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}`)
	homeDirectory = regexp.MustCompile(`/home/[^/\s"]+`)
	// otherProcesses matches the rest of a message from a list of [inventory.Users] on.
	otherProcesses = regexp.MustCompile(`(processes) \d(?:\\.|[^"\n])*`)
	// ownWords are in any report, so they reveal no name. Some GPUs have the serial number 0.
	ownWords = strings.Fields("0 root nvidia NVIDIA gpu GPU cuda CUDA apportion dev node pod share test default")
)

// Anonymize keeps only the start of each UUID, which is also in a device's name.
func Anonymize(text string, names []string) string {
	text = wholeUUID.ReplaceAllString(text, "$1-...")
	text = homeDirectory.ReplaceAllString(text, "/home/HIDDEN")
	text = otherProcesses.ReplaceAllString(text, "$1 HIDDEN")
	for _, name := range names {
		if name == "" || slices.Contains(ownWords, name) {
			continue
		}

		pattern := regexp.MustCompile(`(\b|_)` + regexp.QuoteMeta(strings.ToValidUTF8(name, "")) + `(\b|_)`)
		text = pattern.ReplaceAllString(text, "${1}HIDDEN${2}")
	}
	return text
}
