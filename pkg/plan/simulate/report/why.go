package report

import (
	"fmt"
	"io"
	"strings"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
	"apportion.dev/apportion/pkg/util/display"
)

// Answer writes why a pod waits, in lines of at most width characters.
func Answer(out io.Writer, a *why.Answer, width int) error {
	t := a.Text()
	var text strings.Builder
	text.WriteString(display.Wrap(t.Summary, "", "", width) + body(t, "", "\n", width))
	if len(a.NotChecked) > 0 {
		text.WriteString("\nNot checked:\n")
	}
	for _, line := range a.NotChecked {
		text.WriteString(display.Wrap(line, "- ", "  ", width))
	}

	_, err := io.WriteString(out, text.String())
	return err
}

// body is a text without its summary. gap comes before each heading.
func body(t why.Text, indent, gap string, width int) string {
	var text strings.Builder
	text.WriteString(display.Wrap(t.Asks, indent, indent, width))
	part := func(heading string, sentences []why.Sentence) {
		if len(sentences) > 0 {
			text.WriteString(gap + indent + heading + ":\n")
		}
		for _, s := range sentences {
			text.WriteString(display.Wrap(s.Text, indent+"- ", indent+"  ", width))
		}
	}
	part(why.HeadingObstacles, t.Obstacles)
	part(why.HeadingHelp, t.Help)
	return text.String()
}

// PlanWithAnswers is [Plan] with the answers of [why.ExplainPlan] for the pods without a place.
func PlanWithAnswers(out io.Writer, plan *simulate.Plan, answers []*why.Answer, width int) error {
	return writePlan(out, plan, answerTexts(answers, width))
}

// answerTexts has one text for pods of which the same is said, and one for all beyond the first few.
func answerTexts(answers []*why.Answer, width int) (texts []string) {
	var bodies, rest []string
	pods := map[string][]string{}
	for _, a := range answers {
		t := a.Text()
		text := body(t, "  ", "", width)
		if a.Problem != "" {
			text = display.Wrap(a.Problem, "  ", "  ", width)
		} else if len(t.Obstacles) == 0 {
			text = display.Wrap(t.Summary, "  ", "  ", width) + text
		}
		names := []string{a.Namespace + "/" + a.Name}
		for _, name := range a.Alike {
			names = append(names, a.Namespace+"/"+name)
		}
		switch {
		case pods[text] != nil:
		case a.Unexamined || len(bodies) == why.SearchesOfPlan:
			rest = append(rest, names...)
			continue
		default:
			bodies = append(bodies, text)
		}
		pods[text] = append(pods[text], names...)
	}
	heading := func(names []string) string { return display.Wrap(someNames(names, 4), "NOT PLACED: ", "  ", width) }
	for _, text := range bodies {
		texts = append(texts, heading(pods[text])+text)
	}
	if len(rest) > 0 {
		more := fmt.Sprintf("For the reasons of %s, add --details, or ask `apportion explain pod` about one.", counted(len(rest), "more pod"))
		texts = append(texts, heading(rest)+display.Wrap(more, "  ", "  ", width))
	}
	return texts
}

// answerObject is an answer with its sentences.
type answerObject struct {
	*why.Answer
	Text why.Text `json:"text"`
}

// ExplanationObject writes an explanation as "json" or "yaml", with its answer in the field "why".
func ExplanationObject(out io.Writer, form string, e *simulate.Explanation, a *why.Answer) error {
	return display.PrintObject(out, form, struct {
		*simulate.Explanation
		Why answerObject `json:"why"`
	}{e, answerObject{a, a.Text()}})
}
