package pages

import (
	"html/template"
	"regexp"
	"strings"
	"time"
)

// sentencePart matches a quotation, or a word that is a time or a user's principal. A quotation is matched so that its
// content stays as it is, because it is somebody's input or a command to copy. The same holds for a claimed name.
var sentencePart = regexp.MustCompile("`[^`]*`" + `|"[^"]*"|(?:^|[\s(])(?:\S+ \(claimed\)|` +
	`(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d))|` +
	`(user:[\w-]+(?:[.:][\w-]+)*))`)

// sentence renders a text from the API with its times in the zone, and its users by name.
func (z zone) sentence(text string) template.HTML {
	element := func(t time.Time) string { return string(z.element(t, exactLayout)) }
	person := func(principal string) string { return string(personText(principal)) }
	return template.HTML(rewrite(text, template.HTMLEscapeString, element, person)) //nolint:gosec // It is escaped.
}

// tooltip is like sentence for an attribute. That cannot contain the placeholder of a name, so users keep their IDs.
func (z zone) tooltip(text string) string {
	unchanged := func(text string) string { return text }
	return rewrite(text, unchanged, func(t time.Time) string { return z.format(t, exactLayout) }, unchanged)
}

// rewrite converts each piece of a text with the function for its kind.
func rewrite(text string, other func(string) string, at func(time.Time) string, user func(string) string) string {
	var out strings.Builder
	done := 0
	for _, match := range sentencePart.FindAllStringSubmatchIndex(text, -1) {
		end := match[1]
		timeStart := match[2]
		userStart := match[4]
		if userStart >= 0 {
			out.WriteString(other(text[done:userStart]) + user(text[userStart:end]))
			done = end
		} else if timeStart >= 0 {
			if t, err := time.Parse(time.RFC3339, strings.Replace(text[timeStart:end], " ", "T", 1)); err == nil {
				out.WriteString(other(text[done:timeStart]) + at(t))
				done = end
			}
		}
	}

	return out.String() + other(text[done:])
}
