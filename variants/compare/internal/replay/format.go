package replay

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/cqrsflow/cqrsflow/variants/compare/internal/stats"
)

// The functions below format numbers, times and findings for the table and the page.

// formatCount formats a number with commas between thousands.
func formatCount(n int64) string { return message.NewPrinter(language.English).Sprint(n) }

// formatPercent formats a share as a percentage. Tiny shares keep two significant digits, so they do not appear as 0.
func formatPercent(v float64) string {
	switch {
	case v == 0:
		return "0 %"
	case math.Abs(v) < 0.0001:
		return fmt.Sprintf("%.2g %%", 100*v)
	}

	return fmt.Sprintf("%.2f %%", 100*v)
}

// formatDigits formats a number with four significant digits, and without an exponent.
func formatDigits(v float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 4, 64), 64) // it was just formatted
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

func formatSignedPercent(v float64) string {
	if v > 0 {
		return "+" + formatPercent(v)
	}

	return strings.Replace(formatPercent(v), "-", "−", 1)
}

// maxPlainAmount is the size from which an amount is written with an exponent.
const maxPlainAmount = 1e15

// formatAmount formats a value of the metric, with commas between thousands, at most two decimals, and its unit.
func (e *Effect) formatAmount(amount float64) string {
	var text string
	switch {
	case e.Rate:
		text = formatPercent(amount)
	case amount == math.Trunc(amount) && math.Abs(amount) < maxPlainAmount:
		text = formatCount(int64(amount))
	case math.Abs(amount) < maxPlainAmount:
		whole, fraction := math.Modf(math.Abs(math.Round(amount*100) / 100))
		text = formatCount(int64(whole)) + strconv.FormatFloat(fraction, 'f', 2, 64)[1:]
		if amount < 0 {
			text = "-" + text
		}
	default:
		text = fmt.Sprintf("%.6g", amount)
	}

	if e.Unit != "" && !e.Rate {
		text += " " + e.Unit
	}

	return strings.Replace(text, "-", "−", 1)
}

// formatChange formats a difference with its sign. Differences of rates are in percentage points.
func (e *Effect) formatChange(v float64) string {
	s := e.formatAmount(v)
	if e.Rate {
		s = strings.TrimSuffix(s, " %") + " pp"
	}
	if v > 0 {
		s = "+" + s
	}

	return s
}

// formatInterval formats the interval of the difference, or explains why there is none. The interval has no width if
// the difference is the same in all streams, for example zero.
func (e *Effect) formatInterval() string {
	if e.Note != "" {
		return e.Note
	}
	if e.Difference.Low == e.Difference.High {
		return "the same in all streams"
	}

	return e.formatChange(e.Difference.Low) + " to " + e.formatChange(e.Difference.High)
}

// formatRelative formats the difference relative to the control, which is known even if it has no interval.
func (e *Effect) formatRelative() string {
	if e.Control <= 0 {
		return "–"
	}

	return formatSignedPercent(e.Difference.Value / e.Control)
}

func formatRatio(v float64) string { return fmt.Sprintf("%.2f×", v) }

// formatRatioInterval formats a ratio with its interval. It returns a dash if the ratio was not computed.
func formatRatioInterval(i stats.Interval) string {
	if i.Value == 0 {
		return "–"
	}

	return fmt.Sprintf("%.2f× (%.2f to %.2f)", i.Value, i.Low, i.High)
}

func formatNanoseconds(v float64) string {
	switch d := time.Duration(v); {
	case d < time.Microsecond:
		return fmt.Sprintf("%.0f ns", v)
	case d < time.Millisecond:
		return fmt.Sprintf("%.2f µs", v/1e3)
	case d < time.Second:
		return fmt.Sprintf("%.2f ms", v/1e6)
	}

	return fmt.Sprintf("%.2f s", v/1e9)
}

func formatTime(t *time.Time) string {
	if t == nil {
		return ""
	}

	return t.UTC().Format("2006-01-02 15:04:05Z")
}

// kindLabels contains the names of the kinds of differences.
var kindLabels = map[string]string{
	KindRejects: "accepted → rejected",
	KindAccepts: "rejected → accepted",
	KindEvents:  "different events",
	KindCode:    "different rejection",
	KindPanic:   "panicked",
	KindStuck:   "did not finish",
}

// skipExplanations explains why commands were not compared.
var skipExplanations = map[string]string{
	"repeated":            "duplicates, which got the outcome of the first attempt",
	"conflict":            "not accepted, because the stream was not at the expected version",
	"denied":              "denied",
	"erased":              "erasures, and commands that depend on erased personal data",
	"invalid":             "invalid",
	"without_outcome":     "not decided yet, or the outcome has expired",
	"without_events":      "some of their events are missing",
	"unreadable":          "no longer decodable",
	"not_unique":          "rejected by a unique constraint, which is not replayed",
	"stream_undecodable":  "on streams with events that cannot be decoded",
	"version_left_behind": "skipped, because a variant did not finish an earlier decision",
}

// explainSkip returns the explanation of a key of Report.Skipped, or the key itself if it is unknown.
func explainSkip(key string) string {
	if s, ok := skipExplanations[key]; ok {
		return s
	}

	return key
}

// trimPackages removes the package from each type name. Several names are separated by " + ".
func trimPackages(typ string) string {
	parts := strings.Split(typ, " + ")
	for i, p := range parts {
		if k := strings.LastIndexByte(p, '.'); k >= 0 {
			parts[i] = p[k+1:]
		}
	}

	return strings.Join(parts, " + ")
}

// determinismSummary returns the first sentence of the report, which states whether the report can be relied on.
func (r *Report) determinismSummary() string {
	switch determinism := &r.Determinism; {
	case r.Whole != nil && (r.Commands > 0 || r.Versions[control].Accepted > 0):
		return r.reproductionSummary()
	case r.Versions[control].Nondeterministic > 0:
		return fmt.Sprintf("%s is NOT deterministic: %s decisions came out differently when they were repeated. "+
			"Nothing below can be relied on.",
			r.Control, formatCount(r.Versions[control].Nondeterministic))
	case determinism.Differ > 0 && r.Whole == nil:
		return fmt.Sprintf("%s does NOT repeat its live decisions: %s of %s came out differently in the replay. "+
			"Either a release has changed its handlers since, or they depend on more than the command and the state, "+
			"such as a clock. Nothing below can be relied on. To evaluate a change, put it into a new variant. To "+
			"leave out the decisions of earlier releases, use --from.",
			r.Control, formatCount(determinism.Differ), formatCount(determinism.Checked))
	case r.Commands == 0 && (r.Range.From != nil || r.Range.To != nil):
		return "There were no commands to compare. --from and --to select by the time of the decision, which for " +
			"imported commands is that of the import. Select these with --effective-from and --effective-to."
	case r.Commands == 0:
		return "There were no commands to compare."
	case determinism.Checked == 0 && determinism.Unattributed > 0:
		return fmt.Sprintf("The determinism of %s could only be checked by repeating some decisions.", r.Control)
	case determinism.Checked == 0:
		return fmt.Sprintf(
			"%s did not serve live, so its determinism could only be checked by repeating some decisions.", r.Control)
	case r.Ignored != nil && r.Ignored.Live > 0:
		return fmt.Sprintf("%s is deterministic: all %s decisions that it made live came out the same in the replay, "+
			"except that %s differ in ignored fields.",
			r.Control, formatCount(determinism.Checked), formatCount(r.Ignored.Live))
	}

	return fmt.Sprintf("%s is deterministic: all %s decisions that it made live came out the same in the replay.",
		r.Control, formatCount(r.Determinism.Checked))
}

// summary returns which fields were ignored, and how many differences that has left out.
func (i *Ignored) summary() string {
	return fmt.Sprintf("Ignored: %s. %s commands differ only in ignored fields, and count as decided the same.",
		strings.Join(i.Fields, ", "), formatCount(i.Commands))
}

// warnings returns the other findings that must be shown before the numbers.
func (r *Report) warnings() (out []string) {
	warn := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	for side := range r.Versions {
		variant := &r.Versions[side]
		if variant.Panics > 0 {
			warn("%s panicked on %s commands; they count as rejected.", variant.Name, formatCount(variant.Panics))
		}

		if variant.Stuck > 0 {
			warn("%s did not finish a decision in time, and was excluded from then on. %s commands were not compared.",
				variant.Name, formatCount(r.Skipped["version_left_behind"]))
		}

		if variant.Nondeterministic > 0 && side == candidate {
			warn("%s is NOT deterministic: %s decisions came out differently when they were repeated.",
				variant.Name, formatCount(variant.Nondeterministic))
		}
	}

	if r.Whole != nil {
		out = append(out, r.Whole.warnings(r.Control, r.Candidate)...)
	}

	if r.Determinism.Unattributed > 0 {
		warn("The log does not record which variant has made %s of the live decisions, so %s was not checked "+
			"against them. To check it, name that variant with --served.",
			formatCount(r.Determinism.Unattributed), r.Control)
	}

	if r.Range.Expired > 0 {
		completeSince := ""
		if r.Range.Since != nil {
			completeSince = ". The commands are complete since " + formatTime(r.Range.Since)
		}

		warn("Only %s of the commands that led to events in the range still exist; %s have expired%s.",
			formatPercent(r.Range.Covered), formatCount(r.Range.Expired), completeSince)
	}

	if r.Range.Lost > 0 {
		warn("%s of the expired commands were lost with their topic. Only commands decided since then are compared.",
			formatCount(r.Range.Lost))
	}

	return out
}
