package jobs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPagesAndGroupsCoverAllJobs(t *testing.T) {
	var all []Job
	for n := range 25 {
		all = append(all, Job{
			Subject: Subject{Log: "order", Stream: "o", Offset: int64(n)},
			Error:   fmt.Sprintf("order.v1.Pay p-%d: R01, HTTP %d", n, 500+n%2),
		})
	}

	var listed []Job
	var groups []Group
	request := ListRequest{Limit: 5}
	for range 5 {
		pager, err := NewPager(request)
		require.NoError(t, err)
		for _, i := range rand.Perm(len(all)) {
			pager.Add(all[i])
		}

		page := pager.Page()
		assert.Equal(t, 25, page.Total)
		listed = append(listed, page.Items...)
		groups = append(groups, page.Groups...)
		request.Cursor = page.Cursor
	}

	assert.Empty(t, request.Cursor)
	assert.Equal(t, all, listed)
	want := []Group{
		{Error: "order.v1.Pay *: R01, HTTP 500", Count: 13},
		{Error: "order.v1.Pay *: R01, HTTP 501", Count: 12},
	}
	require.Equal(t, want, groups)
	assert.Len(t, slices.DeleteFunc(all, Filter{Error: groups[0].Error}.Matcher()), 12, "a group is a filter")
}
