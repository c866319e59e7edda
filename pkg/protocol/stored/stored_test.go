package stored

import (
	"strings"
	"testing"
)

func TestUnmarshal(t *testing.T) {
	for _, test := range []struct{ file, name, err string }{
		{`{"name":"a"}`, "a", ""},
		{`{"version":1,"name":"a"}`, "a", ""},
		{`{"version":2,"name":"a","added":true}`, "a", ""},
		{`{"version":3,"name":"a"}`, "", "version 3 was written by a newer release"},
		{`{"version":3,"name":["a"]}`, "", "version 3 was written by a newer release"},
		{`{"version":0,"name":"a"}`, "", "version 0 is invalid"},
		{`{"version":"1","name":"a"}`, "", "cannot unmarshal"},
		{`{"name":`, "", "unexpected end"},
	} {
		var got struct{ Name string }
		err := Unmarshal([]byte(test.file), 2, &got)
		if got.Name != test.name || (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("%s: got %q, %v; want %q, %q", test.file, got.Name, err, test.name, test.err)
		}
	}
}
