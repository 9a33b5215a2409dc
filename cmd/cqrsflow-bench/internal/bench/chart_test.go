//go:build integration || full

package bench

import (
	"encoding/xml"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestChart(t *testing.T) {
	one := Load{Clients: 1}
	many := Load{Clients: 8}
	report := &ShopReport{Contenders: []ContenderReport{
		{Name: tableContender, Loads: []LoadReport{
			{Load: many, Figures: Figures{Rate: 1, P50Ms: 2}},
			{Load: one, Figures: Figures{Rate: 3, P50Ms: 4}},
		}},
		{Name: mainContender, Loads: []LoadReport{
			{Load: one, Figures: Figures{Rate: 5, P50Ms: 6}},
			{Load: many, Figures: Figures{Rate: 7, P50Ms: 8}},
		}},
	}}
	light, heavy, err := panelsOf(report)
	require.NoError(t, err)
	assert.Equal(t, []barPair{{load: one, ours: 6, table: 4}}, light.pairs, "latencies")
	assert.Equal(t, []barPair{{load: many, ours: 7, table: 1}}, heavy.pairs, "rates")

	svg, err := drawChart(report)
	require.NoError(t, err)
	require.NoError(t, xml.Unmarshal([]byte(svg), new(struct{})))
	assert.Contains(t, svg, "NO synchronous standby")

	_, err = drawChart(&ShopReport{})
	assert.ErrorContains(t, err, "needs the contenders")
}
