package singleton

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRoundsFollowChangesDeadlinesAndErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var rounds []int64
		c := &Controller{Name: "test", Now: time.Now, MaxBackoff: time.Minute}
		c.Round = func(context.Context) (time.Time, error) {
			rounds = append(rounds, time.Since(began).Milliseconds())
			switch len(rounds) {
			case 1:
				return began.Add(time.Second), nil
			case 2, 3:
				return time.Time{}, errors.New("backs off")
			case 4:
				return time.Now().Add(150 * time.Millisecond), errors.New("has a deadline")
			}
			return time.Time{}, nil
		}

		c.Wake()
		time.AfterFunc(5000*time.Millisecond, c.Wake)
		time.AfterFunc(5050*time.Millisecond, c.Wake)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := c.Start(ctx)

		if want := []int64{0, 1000, 1100, 1300, 1450, 5100}; err != nil || !slices.Equal(rounds, want) {
			t.Errorf("rounds at %v ms, want %v; %v", rounds, want, err)
		}
	})
}
