package try

import "testing"

func TestTheReportNamesNobody(t *testing.T) {
	for text, want := range map[string]string{
		"GPU-4f3a1b2c-0000-4000-8000-0123456789ab": "GPU-4f3a1b2c-...",
		"4F3A1B2C000040008000123456789ABC":         "4F3A1B2C-...",
		"12 (/home/other/train.py)":                "12 (/home/HIDDEN/train.py)",
		"/scratch/dev1_tmp on box.example.com":     "/scratch/HIDDEN_tmp on HIDDEN",
		"the sandbox has a driver root":            "the sandbox has a driver root",
	} {
		if got := Anonymize(text, []string{"box.example.com", "box", "dev1", "root", ""}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
