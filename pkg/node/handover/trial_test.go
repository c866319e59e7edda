package handover

import (
	"testing"
	"time"
)

func TestATakeoverRestartsOnlyAnUnfinishedTrial(t *testing.T) {
	for takeover, ready := range map[int64]int64{20: 80, 59: 119, 70: 60} {
		minute := trial{length: time.Minute}
		minute.require()
		minute.restart(time.Unix(0, 0))
		minute.restart(time.Unix(takeover, 0))

		if minute.passed(time.Unix(ready-1, 0)) || !minute.passed(time.Unix(ready, 0)) {
			t.Errorf("after a takeover at second %d, the trial does not end at second %d", takeover, ready)
		}
	}
}
