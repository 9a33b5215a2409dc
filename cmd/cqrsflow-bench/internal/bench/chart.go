package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/app/subcommand"
)

// The layout of the chart, in pixels.
const (
	panelWidth   = 420
	chartMargin  = 20
	longestBar   = 310
	barHeight    = 18
	loadHeight   = 72
	firstLoadTop = 112
	footerHeight = 24
)

// The colours of the bars differ in brightness, too, for readers who cannot distinguish their hues.
const (
	mainColour  = "#0969da"
	tableColour = "#e69f00"
)

// benchChartCmd is the subcommand "chart".
type benchChartCmd struct {
	Report string `arg:"" help:"File with the output of shop --json."`
}

func (c *benchChartCmd) Run(env *subcommand.Env) error {
	text, err := os.ReadFile(c.Report)
	if err != nil {
		return err
	}

	var report ShopReport
	if err := json.Unmarshal(text, &report); err != nil {
		return fmt.Errorf("read %s: %w", c.Report, err)
	}

	svg, err := drawChart(&report)
	if err != nil {
		return err
	}

	_, err = io.WriteString(env.Stdout, svg)
	return err
}

// panel is one half of the chart. Its bars share a linear scale that begins at zero.
type panel struct {
	title, subtitle string
	// format is the format of a value.
	format string
	pairs  []barPair
}

type barPair struct {
	load        Load
	ours, table float64
}

// panelsOf compares latencies where the load limits the rate, and rates where the contender limits it.
func panelsOf(report *ShopReport) (light, heavy panel, err error) {
	ours := report.contender(mainContender)
	peer := report.contender(tableContender)
	if ours == nil || peer == nil {
		return light, heavy, errors.New("the chart needs the contenders cqrsflow and table")
	}

	peerFigures := map[Load]Figures{}
	for _, l := range peer.Loads {
		peerFigures[l.Load] = l.Figures
	}

	light = panel{title: "Light load: median latency", subtitle: "Shorter is better", format: "%.1f ms"}
	heavy = panel{title: "Heavy load: commands per second", subtitle: "Longer is better", format: "%.0f"}
	for _, l := range ours.Loads {
		theirs, ok := peerFigures[l.Load]
		switch {
		case !ok:
			return light, heavy, fmt.Errorf("the table was not measured at the load %q", l.Load)
		case l.Load.Clients > 1:
			heavy.pairs = append(heavy.pairs, barPair{load: l.Load, ours: l.Rate, table: theirs.Rate})
		case l.Load != Load{}:
			light.pairs = append(light.pairs, barPair{load: l.Load, ours: l.P50Ms, table: theirs.P50Ms})
		}
	}

	return light, heavy, nil
}

// drawChart returns an SVG image. It has its own background, because an image cannot know the colours of its page.
func drawChart(report *ShopReport) (string, error) {
	light, heavy, err := panelsOf(report)
	if err != nil {
		return "", err
	}

	width := 2 * panelWidth
	height := firstLoadTop + max(len(light.pairs), len(heavy.pairs))*loadHeight + footerHeight
	svg := &strings.Builder{}
	fmt.Fprintf(svg, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" `+
		`role="img" font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#1f2328">`+"\n", width, height)
	fmt.Fprintln(svg, "<title>Latency and throughput of cqrsflow and of a table of events</title>")
	fmt.Fprintln(svg, `<rect width="100%" height="100%" rx="8" fill="#f6f8fa"/>`)
	drawBar(svg, chartMargin, chartMargin, barHeight, mainColour, "cqrsflow")
	drawBar(svg, chartMargin+110, chartMargin, barHeight, tableColour, "Table of events with an outbox to Kafka")
	light.draw(svg, chartMargin)
	heavy.draw(svg, panelWidth+chartMargin)

	standby := "NO synchronous standby"
	if report.Inputs.SynchronousStandby {
		standby = "a synchronous standby"
	}

	footer := fmt.Sprintf("From the HTTP request until the row is readable. Replicas in Kafka: %d. PostgreSQL has %s.",
		report.Inputs.Replication, standby)
	drawText(svg, chartMargin, height-chartMargin, noteStyle, footer)
	fmt.Fprintln(svg, "</svg>")
	return svg.String(), nil
}

func (p panel) draw(svg io.Writer, left int) {
	drawText(svg, left, firstLoadTop-42, titleStyle, p.title)
	drawText(svg, left, firstLoadTop-24, noteStyle, p.subtitle)
	largest := 1.0
	for _, pair := range p.pairs {
		largest = max(largest, pair.ours, pair.table)
	}

	scale := longestBar / largest
	for i, pair := range p.pairs {
		top := firstLoadTop + i*loadHeight
		drawText(svg, left, top+4, "", pair.load.String())
		drawBar(svg, left, top+12, pair.ours*scale, mainColour, fmt.Sprintf(p.format, pair.ours))
		drawBar(svg, left, top+14+barHeight, pair.table*scale, tableColour, fmt.Sprintf(p.format, pair.table))
	}
}

func drawBar(svg io.Writer, left, top int, length float64, colour, label string) {
	fmt.Fprintf(svg, `<rect x="%d" y="%d" width="%.1f" height="%d" fill="%s"/>`+"\n",
		left, top, length, barHeight, colour)
	drawText(svg, left+int(length)+6, top+barHeight-4, "", label)
}

// The styles of drawText.
const (
	titleStyle = ` font-size="16" font-weight="bold"`
	noteStyle  = ` font-size="12" fill="#59636e"`
)

func drawText(svg io.Writer, left, baseline int, style, text string) {
	fmt.Fprintf(svg, `<text x="%d" y="%d"%s>%s</text>`+"\n", left, baseline, style, text)
}
