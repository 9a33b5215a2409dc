package svgchart_test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/base/svgchart"
)

func TestNegativeValuesExtendFromTheSameAxis(t *testing.T) {
	bars := []svgchart.Bar{{Value: -1}, {Value: 3}}
	attributes := func(name, svg string) (values []string) {
		for _, match := range regexp.MustCompile(`<rect[^>]* `+name+`="([^"]*)"`).FindAllStringSubmatch(svg, -1) {
			values = append(values, match[1])
		}

		return values
	}

	horizontal := string(svgchart.Bars("title", bars))
	assert.Equal(t, []string{"0%", "25%"}, attributes("x", horizontal))
	assert.Equal(t, []string{"25%", "75%"}, attributes("width", horizontal))

	vertical := string(svgchart.Columns("title", bars, func(tick float64) string { return fmt.Sprint(tick) }))
	assert.Equal(t, []string{"149.5", "10"}, attributes("y", vertical))
	assert.Equal(t, []string{"46.5", "139.5"}, attributes("height", vertical))
}
