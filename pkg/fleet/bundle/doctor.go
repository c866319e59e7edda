package bundle

import (
	"context"
	"strings"
	"time"

	"apportion.dev/apportion/pkg/fleet/doctor"
	"apportion.dev/apportion/pkg/util/display"
)

// AddDoctor adds doctor.txt, and notes each check that could not run as missing. It returns the value
// for [Scope.Trusted].
func (a *Archive) AddDoctor(ctx context.Context, timeout time.Duration, options doctor.Options) (trusted []string) {
	const name = "doctor.txt"
	options.OmitRuntimeMessages = true

	var result doctor.Result
	a.Add(ctx, timeout, File{name, func(ctx context.Context) (_ []byte, err error) {
		if result, err = doctor.Run(ctx, options); err != nil {
			return nil, err
		}
		var text strings.Builder
		text.WriteString(result.Text())
		for _, warning := range result.Warnings {
			text.WriteString("\n" + display.Line(warning) + "\n")
		}
		return []byte(text.String()), nil
	}})

	for _, unchecked := range result.Unchecked {
		a.Missing = append(a.Missing, name+": "+display.Line(unchecked))
	}
	return result.Namespaces
}
