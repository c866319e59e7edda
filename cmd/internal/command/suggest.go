package command

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Suggest returns the known words that a mistyped one may stand for, joined by "or"; "" for none.
func Suggest(typed string, known []string) string {
	// cobra measures the distance only between commands.
	words := &cobra.Command{SuggestionsMinimumDistance: min(2, len(typed)/3)}
	for _, word := range known {
		words.AddCommand(&cobra.Command{Use: word, Run: func(*cobra.Command, []string) {}})
	}
	return strings.Join(words.SuggestionsFor(typed), " or ")
}

func flagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedShortnames() == "" {
		var known []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				known = append(known, "--"+f.Name)
			}
		})
		if suggestion := Suggest("--"+unknown.GetSpecifiedName(), known); suggestion != "" {
			return Usagef("%w; did you mean %s?", err, suggestion)
		}
	}
	return Usage(err)
}
