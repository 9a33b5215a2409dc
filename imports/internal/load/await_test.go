package load

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestOnlyALongOutageOrAPauseStopsTheImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure outage
		after := func(d time.Duration, err error) error {
			<-time.After(d)
			return failure.observe(err)
		}

		assert.NoError(t, after(time.Hour, errNotRunning))
		assert.NoError(t, after(patience-time.Second, errNotRunning))
		assert.NoError(t, after(0, nil))
		assert.NoError(t, after(patience, errNotRunning))
		assert.ErrorIs(t, after(patience, errNotRunning), errNotRunning)

		assert.NoError(t, after(0, nil))
		assert.ErrorIs(t, after(0, fmt.Errorf("the reactor %w", errPaused)), errPaused)
	})
}
