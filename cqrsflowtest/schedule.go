package cqrsflowtest

import (
	"context"
	"testing"
)

// AwaitSchedule waits until the named schedule (package schedule) has run all occurrences up to [Now]. Call it after
// [Advance]. If a run fails, the test fails with the run's error. It also fails after a minute.
func AwaitSchedule(t testing.TB, name string) {
	t.Helper()
	await := Start(t).clock.process.AwaitSchedule
	if await == nil {
		t.Fatal("cqrsflowtest: the application has no schedules; pass schedule.Part to cqrsflowtest.Main")
	}

	ctx, cancel := context.WithTimeout(t.Context(), awaitTimeout)
	defer cancel()
	if err := await(ctx, name); err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}
}
