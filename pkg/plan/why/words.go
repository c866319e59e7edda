package why

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// What keeps an answer on one screen.
const (
	mostAsks = 3
	// Up to allGroups groups each get a sentence. Of more, someGroups do, and the others are counted.
	allGroups, someGroups = 4, 2
	mostProducts          = 5
	mostSelectorLength    = 120
	mostDetailLength      = 300
	// mostNamesLength is how long a list of names may be before it names fewer.
	mostNamesLength = 48
)

// list joins texts as in "a, b and c".
func list(texts []string, conjunction string) string {
	if len(texts) < 2 {
		return strings.Join(texts, "")
	}
	return strings.Join(texts[:len(texts)-1], ", ") + " " + conjunction + " " + texts[len(texts)-1]
}

// listSome is a list of most+1 items at most, the last of which may count the rest: "a, b and 3 more".
func listSome(texts []string, most int, conjunction, rest string) string {
	if len(texts) <= most+1 {
		return list(texts, conjunction)
	}
	return list(append(texts[:most:most], fmt.Sprintf("%d %s", len(texts)-most, rest)), conjunction)
}

// names is listSome for names, of which it gives fewer if they are long.
func names(all []string, most int, conjunction, rest string) string {
	for most > 1 && len(strings.Join(all[:min(most, len(all))], ", ")) > mostNamesLength {
		most--
	}
	return listSome(all, most, conjunction, rest)
}

func counted(n int, what string) string { return fmt.Sprintf("%d %s", n, byNumber(n, what, what+"s")) }

func byNumber(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// numeral spells small numbers, which would run into the digits of "3g.40gb" or "10Gi".
func numeral(n int) string {
	if spelled := strings.Fields("one two three four five six seven eight nine"); n >= 1 && n <= len(spelled) {
		return spelled[n-1]
	}
	return strconv.Itoa(n)
}

// memoryText rounds bytes down, so that what it names is really there.
func memoryText(bytes int64) string {
	if bytes < 1<<30 {
		return fmt.Sprintf("%dMi", bytes>>20)
	}
	return tenths(float64(bytes)/(1<<30)) + "Gi"
}

// requestText rounds bytes down to an amount that is valid in limits, which accept no fraction of a byte.
func requestText(bytes int64) string {
	if mebibytes := bytes >> 20; mebibytes%1024 != 0 {
		return fmt.Sprintf("%dMi", mebibytes)
	}
	return memoryText(bytes)
}

func tenths(x float64) string {
	return strconv.FormatFloat(math.Floor(x*10+1e-9)/10, 'f', -1, 64)
}

// amountText names an amount of a node's resource.
func amountText(name corev1.ResourceName, amount resource.Quantity) string {
	switch name {
	case corev1.ResourceCPU:
		cpus := amount.AsApproximateFloat64()
		if cpus == 1 {
			return "1 CPU"
		}
		return strconv.FormatFloat(math.Round(cpus*1000)/1000, 'f', -1, 64) + " CPUs"
	case corev1.ResourceMemory, corev1.ResourceEphemeralStorage:
		text := amount.String()
		if len(text) > len("1000Gi") {
			text = memoryText(amount.Value())
		}
		return text + " of " + strings.ReplaceAll(string(name), "-", " ")
	}
	return amount.String() + " " + string(name)
}

// abbreviated puts text on one line, and shortens it to most characters and an ellipsis.
func abbreviated(text string, most int) string {
	runes := []rune(strings.Join(strings.Fields(text), " "))
	if len(runes) <= most {
		return string(runes)
	}
	return string(runes[:most]) + "..."
}

// sentence makes one of a phrase that begins with a word of ours.
func sentence(phrase string) string {
	if phrase == "" {
		return ""
	}
	return strings.ToUpper(phrase[:1]) + phrase[1:] + "."
}
