package report

import (
	"fmt"
	"html"
	"strings"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// The dimensions of the chart, in pixels.
const (
	chartWidth  = 900
	margin      = 20
	columnWidth = (chartWidth - margin) / 2
	nameWidth   = 136
	maxBarWidth = 190
	rowHeight   = 20
	barHeight   = 14
)

// chartStyle follows the reader's color scheme. The chart has its own background, because the theme of the page around
// it can differ from that scheme.
const chartStyle = `<style>
svg { font: 13px system-ui, sans-serif; fill: #1f2328 }
.background { fill: #ffffff }
.title { font-size: 15px; font-weight: 600 }
.note { fill: #59636e }
.ours { fill: #0969da }
.peer { fill: #818b98 }
.tail { opacity: 0.3 }
@media (prefers-color-scheme: dark) {
  svg { fill: #f0f6fc }
  .background { fill: #0d1117 }
  .note { fill: #9198a1 }
  .ours { fill: #4493f8 }
  .tail { opacity: 0.4 }
}
</style>
`

// panel is a bar chart. All its bars have the same linear scale, which begins at zero.
type panel struct {
	title, note string
	groups      []group
}

type group struct {
	title string
	bars  []bar
}

type bar struct {
	program, label string
	// tail is drawn in a lighter color behind value.
	value, tail float64
}

// addGroup adds a bar for each program that has a result for the case.
func (p *panel) addGroup(title string, f figures, name string, newBar func(rounds figures) bar) {
	g := group{title: title}
	for _, program := range programs {
		if rounds := f.rounds(program, name); len(rounds) > 0 {
			b := newBar(rounds)
			b.program = program
			g.bars = append(g.bars, b)
		}
	}
	if len(g.bars) > 0 {
		p.groups = append(p.groups, g)
	}
}

// chart draws the figures of the main table as SVG.
func (f figures) chart() string {
	f = f.brokers(1)
	backlog := panel{title: "A backlog, from the topic to the rows", note: "Commands per second; more is better"}
	for _, kind := range results.Backlogs() {
		backlog.addGroup(backlogTitles[kind], f.part(results.PartBacklog), kind, func(rounds figures) bar {
			return bar{value: rounds.meanRate(), label: roundedRate(rounds.meanRate())}
		})
	}

	kills := panel{title: "Events after three kill -9", note: "Repeated / lost; fewer is better"}
	if measured := f.part(results.PartKills); len(measured) > 0 {
		title := "Of " + number(float64(measured[0].Events.Expected)) + " events"
		kills.addGroup(title, measured, "", func(rounds figures) bar {
			return bar{value: float64(rounds[0].Events.Repeated), label: rounds.killsCell()}
		})
	}

	latency := panel{title: "Latency, from the topic to the row", note: "Median / p99 in ms; less is better"}
	for _, rate := range f.rates() {
		title := number(rateOf(rate)) + " commands per second"
		latency.addGroup(title, f.part(results.PartLatency), rate, func(rounds figures) bar {
			median, p99, _ := rounds.latency()
			return bar{value: median, tail: p99, label: rounds.latencyCell()}
		})
	}

	var body strings.Builder
	leftBottom := kills.draw(&body, margin, backlog.draw(&body, margin, 0))
	rightBottom := latency.draw(&body, margin+columnWidth, 0)
	height := max(leftBottom, rightBottom) + margin
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img">
<title>cqrsflow beside Kafka Streams, Watermill and a pipeline on sarama, on one broker</title>
%s<rect class="background" width="100%%" height="100%%" rx="6"/>
%s</svg>
`, chartWidth, height, chartStyle, &body)
}

// draw draws the panel below top, and returns its lowest baseline. It omits a panel without bars.
func (p *panel) draw(svg *strings.Builder, left, top int) int {
	if len(p.groups) == 0 {
		return top
	}

	largest := 1.0
	for _, g := range p.groups {
		for _, b := range g.bars {
			largest = max(largest, b.value, b.tail)
		}
	}

	baseline := top + 2*rowHeight - 4
	drawText(svg, "title", left, baseline, p.title)
	baseline += rowHeight
	drawText(svg, "note", left, baseline, p.note)
	for _, g := range p.groups {
		baseline += rowHeight + 8
		drawText(svg, "note", left, baseline, g.title)
		for _, b := range g.bars {
			baseline += rowHeight
			b.draw(svg, left, baseline, maxBarWidth/largest)
		}
	}

	return baseline
}

func (b bar) draw(svg *strings.Builder, left, baseline int, scale float64) {
	class := "peer"
	if b.program == results.Cqrsflow {
		class = "ours"
	}

	drawText(svg, "name", left, baseline, titles[b.program])
	left += nameWidth
	drawRectangle(svg, class+" tail", left, baseline, b.tail*scale)
	drawRectangle(svg, class, left, baseline, b.value*scale)
	drawText(svg, "label", left+int(max(b.value, b.tail)*scale)+6, baseline, b.label)
}

func drawRectangle(svg *strings.Builder, class string, left, baseline int, width float64) {
	if width > 0 {
		fmt.Fprintf(svg, `<rect class="%s" x="%d" y="%d" width="%.1f" height="%d"/>`+"\n",
			class, left, baseline-barHeight+3, max(width, 1), barHeight)
	}
}

func drawText(svg *strings.Builder, class string, left, baseline int, text string) {
	fmt.Fprintf(svg, `<text class="%s" x="%d" y="%d">%s</text>`+"\n", class, left, baseline, html.EscapeString(text))
}
