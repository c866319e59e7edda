// Package spelling finds what a mistyped name may have meant.
package spelling

import (
	"cmp"
	"slices"
	"strings"
)

// Nearest returns the first of the names that differ least from a word, whatever the case. There must be one.
func Nearest(word string, names []string) string {
	distance := func(name string) int { return Distance(strings.ToLower(word), strings.ToLower(name)) }
	return slices.MinFunc(names, func(a, b string) int { return cmp.Compare(distance(a), distance(b)) })
}

// Distance is how many bytes must be inserted, deleted or replaced to turn one string into
// another (Levenshtein).
func Distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
