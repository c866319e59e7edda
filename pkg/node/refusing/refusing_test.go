package refusing

import (
	"strings"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/node/mig"
)

// step is a partition that was made on a GPU, or refusals at some seconds.
type step struct {
	gpu     string
	made    bool
	seconds []int64
	cause   mig.Cause
}

func TestWhichGPUsArePaused(t *testing.T) {
	unsupported := mig.Cause{Call: "SetMigMode", Code: nvml.ERROR_NOT_SUPPORTED}
	forbidden := mig.Cause{Call: "SetMigMode", Code: nvml.ERROR_NO_PERMISSION}
	used := mig.Cause{Call: "SetMigMode", Code: nvml.ERROR_IN_USE, Processes: "7 (train)"}
	refuses := func(gpu string, cause mig.Cause, seconds ...int64) step {
		return step{gpu: gpu, cause: cause, seconds: seconds}
	}
	first := refuses("a", unsupported, 0, 60, 120)
	second := refuses("b", unsupported, 300, 360, 420)

	for name, test := range map[string]struct {
		steps []step
		at    int64
		want  string
	}{
		"two refusals":                     {[]step{refuses("a", unsupported, 0, 60)}, 61, ""},
		"three refusals":                   {[]step{first}, 121, "a"},
		"a burst of pods":                  {[]step{refuses("a", unsupported, 0, 1, 2, 3, 4, 5, 29)}, 30, ""},
		"refusals on different days":       {[]step{refuses("a", unsupported, 0, 86400, 172800)}, 172801, ""},
		"a success in between":             {[]step{refuses("a", unsupported, 0, 60), {gpu: "a", made: true}, refuses("a", unsupported, 120)}, 121, ""},
		"a success ends the pause":         {[]step{first, {gpu: "a", made: true}}, 121, ""},
		"just before the hour is over":     {[]step{first}, 3719, "a"},
		"retries do not prolong the pause": {[]step{first, refuses("a", unsupported, 180, 240, 300, 3700)}, 3720, ""},
		"a second pause":                   {[]step{first, refuses("a", unsupported, 3720, 3780, 3840)}, 3841, "a"},
		"two GPUs refuse alike":            {[]step{first, second}, 421, "a b c"},
		"untried GPUs wait ten minutes":    {[]step{first, second}, 1019, "a b c"},
		"and are then offered again":       {[]step{first, second}, 1020, "a b"},
		"all pauses end":                   {[]step{first, second}, 4020, ""},
		"two GPUs refuse differently":      {[]step{first, refuses("b", forbidden, 300, 360, 420)}, 421, "a b"},
		"processes use both GPUs":          {[]step{refuses("a", used, 0, 60, 120), refuses("b", used, 0, 60, 120)}, 121, "a b"},
		"a third GPU has succeeded":        {[]step{{gpu: "c", made: true}, first, second}, 421, "a b c"},
		"a success ends the node's pause":  {[]step{first, second, {gpu: "b", made: true}}, 421, "a"},
		"the first pause is long over":     {[]step{first, refuses("b", unsupported, 9000, 9060, 9120)}, 9121, "b"},
	} {
		var history History
		for _, s := range test.steps {
			if s.made {
				history.Made(s.gpu)
			}
			for _, second := range s.seconds {
				history.Refused(&mig.RefusedError{GPU: s.gpu, Cause: s.cause}, time.Unix(second, 0))
			}
		}

		var paused []string
		for _, gpu := range []string{"a", "b", "c"} {
			if _, is := history.PauseOf(gpu, time.Unix(test.at, 0)); is {
				paused = append(paused, gpu)
			}
		}
		if got := strings.Join(paused, " "); got != test.want {
			t.Errorf("%s: the paused GPUs are %q, want %q", name, got, test.want)
		}
	}
}
