package main

import (
	"strings"
	"testing"
)

func TestARepeatedFlagDropsNoValue(t *testing.T) {
	amongFiles(t, map[string]string{"a.json": podAsJSON("a"), "b.json": podAsJSON("b"), "app/kustomization.yaml": "resources: []\n"})
	const simulate = "simulate --instance-types g6.xlarge -f a.json "
	for args, test := range map[string]struct {
		code int
		want string
	}{
		simulate + "-n x -n y":                        {2, `already has "x"`},
		simulate + "-o json -o yaml":                  {2, `already has "json"`},
		"owners --node a --node b":                    {2, `already has "a"`},
		"fake --machine a show --machine b":           {2, `already has "a"`},
		simulate + "-k missing -k app":                {2, "-k missing: this is not a local directory"},
		simulate + "-n x --namespace x":               {0, "1 pod: "},
		simulate + "-f b.json --details":              {0, "2 pods: "},
		"fake set -h --process pid=1 --process pid=2": {0, "--process"},
	} {
		code, stdout, stderr := call(t, strings.Fields(args)...)
		if code != test.code || !strings.Contains(stdout+stderr, test.want) {
			t.Errorf("%s: exit %d, want %d and %q\n%s%s", args, code, test.code, test.want, stdout, stderr)
		}
	}
}
