package repack_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/plan/simulate/internal/repack"
)

// node is an option with some GPUs, for kinds of pods that want the given numbers.
func node(price, gpus float64, wanted ...float64) repack.Option {
	o := repack.Option{Price: price, Stock: repack.Unlimited}
	for _, n := range wanted {
		o.Sizes = append(o.Sizes, []float64{n / gpus})
	}
	return o
}

func TestSolve(t *testing.T) {
	reserved, fragmented, elsewhere := node(0, 2, 1, 2), node(4, 4, 1), node(1, 4, 1, 1)
	reserved.Stock, fragmented.TooMany, elsewhere.Sizes[1] = 0, [][]int{{4}}, nil
	ones := slices.Repeat([]float64{1}, 12)
	for name, test := range map[string]struct {
		problem repack.Problem
		// want has the price of each node, and the number of its pods.
		want string
	}{
		"one large and two small":  {repack.Problem{Pods: []int{6}, Options: []repack.Option{node(1.3, 1, 1), node(4.6, 4, 1)}}, "1.3:1 1.3:1 4.6:4"},
		"fewer nodes win a tie":    {repack.Problem{Pods: []int{2}, Options: []repack.Option{node(1, 1, 1), node(2, 2, 1)}}, "2:2"},
		"where first fit fails":    {repack.Problem{Pods: []int{1, 1, 1, 1}, Options: []repack.Option{node(1, 8, 2, 3, 5, 6)}}, "1:2 1:2"},
		"a stock is for the dear":  {repack.Problem{Pods: []int{1, 2}, Stocks: []int{1}, Options: []repack.Option{reserved, node(1, 1, 1, 2), node(5, 2, 1, 2)}}, "0:1 1:1 5:1"},
		"too many":                 {repack.Problem{Pods: []int{4}, Options: []repack.Option{node(2, 1, 1), fragmented}}, "2:1 4:3"},
		"a kind that may not go":   {repack.Problem{Pods: []int{1, 1}, Options: []repack.Option{elsewhere, node(3, 4, 1, 1)}}, "3:2"},
		"no node is large enough":  {repack.Problem{Pods: []int{1}, Options: []repack.Option{node(1, 1, 2)}}, ""},
		"more kinds than it tries": {repack.Problem{Pods: slices.Repeat([]int{1}, 12), Options: []repack.Option{node(1.3, 4, ones...), node(4.6, 16, ones...)}}, "1.3:4 1.3:4 1.3:4"},
		"pods that repel": {
			repack.Problem{Pods: []int{2}, Options: []repack.Option{node(1, 4, 1)}, Together: func(pods []int) bool { return pods[0] < 2 }}, "1:1 1:1",
		},
	} {
		if test.problem.Together == nil {
			test.problem.Together = func([]int) bool { return true }
		}
		nodes, _ := repack.Solve(test.problem)
		var got []string
		for _, n := range nodes {
			pods := 0
			for _, count := range n.Pods {
				pods += count
			}
			got = append(got, fmt.Sprint(test.problem.Options[n.Option].Price, ":", pods))
		}
		slices.Sort(got)
		if got := strings.Join(got, " "); got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
