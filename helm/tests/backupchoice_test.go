package cqrsflow_test

import (
	"fmt"
	"strings"
	"testing"
)

const withoutSchedule = `backup: {schedule: ""}`

func TestAnInstallMustChooseItsBackups(t *testing.T) {
	if got := refused(t, least, withoutSchedule); !strings.Contains(got, "or set backup.schedule=never") {
		t.Errorf("got %q, want an error that asks for a schedule", got)
	}
}

func TestAReleaseWithoutBackupsSaysSo(t *testing.T) {
	for values, wantsBackups := range map[string]bool{
		withoutSchedule:             false,
		"backup: {schedule: never}": false,
		withBackup:                  true,
	} {
		files, err := cluster{isUpgrade: true}.texts(t, least, values)
		if err != nil {
			t.Fatal(err)
		}

		all := fmt.Sprint(files)
		hasJob, hasNote := strings.Contains(all, "kind: CronJob"), strings.Contains(all, "makes no backups")
		if hasJob != wantsBackups || hasNote == wantsBackups {
			t.Errorf("%s: there is a CronJob: %t, and a note about missing backups: %t", values, hasJob, hasNote)
		}
	}
}
