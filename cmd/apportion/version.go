package main

import (
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
)

func newVersionCommand() *cobra.Command {
	output := newOutputFlag("text", "json", "yaml")
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Show the version of this program",
		Example: "apportion version -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			build := struct {
				Version   string `json:"version"`
				Commit    string `json:"commit,omitempty"`
				GoVersion string `json:"goVersion"`
				Platform  string `json:"platform"`
			}{command.Version(), command.Commit(), runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
			text, err := output.text(build, cmd.Root().DisplayName()+" version "+command.Build()+"\n")
			if err == nil {
				_, err = io.WriteString(cmd.OutOrStdout(), text)
			}
			return err
		},
	}
	cmd.Flags().VarP(output, "output", "o", "Output format.")
	return cmd
}
