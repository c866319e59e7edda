package display

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// unbroken matches a word. What is in backticks counts as one, so that a command can be copied.
var unbroken = regexp.MustCompile("(?:`[^`]*`|\\S)+")

// wordsOf keeps what is in backticks together if it fits in a line.
func wordsOf(text string, width int) (words []string) {
	for _, word := range unbroken.FindAllString(text, -1) {
		if utf8.RuneCountInString(word) > width {
			words = append(words, strings.Fields(word)...)
		} else {
			words = append(words, word)
		}
	}
	return words
}

// Wrap makes text visible and breaks it into lines, which begin with first and then with next.
// Only a word that is too long exceeds the width.
func Wrap(text, first, next string, width int) string {
	var lines strings.Builder
	line, empty := first, true
	for _, word := range wordsOf(Visible(text), width-len(next)) {
		if !empty && utf8.RuneCountInString(line+" "+word) > width {
			lines.WriteString(line + "\n")
			line, empty = next, true
		}
		if !empty {
			line += " "
		}
		line, empty = line+word, false
	}
	if !empty {
		lines.WriteString(line + "\n")
	}
	return lines.String()
}
