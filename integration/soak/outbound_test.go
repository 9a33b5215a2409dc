//go:build integration || full

package soak_test

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
)

// tombstone describes a record without a value.
const tombstone = "tombstone"

// enrolmentRecord describes the record of an enrolment. The time distinguishes it from other records with its key.
func enrolmentRecord(student, course, time string) string {
	return fmt.Sprintf("%s in %s at %s", student, course, time)
}

// checkOutbound requires that each key has exactly the wanted records, in order.
func checkOutbound(want map[string][]string, records []validate.Record) error {
	got := map[string][]string{}
	for _, r := range records {
		if r.Value == nil {
			got[r.Key] = append(got[r.Key], tombstone)
			continue
		}

		var enrolment struct{ Student, Course string }
		if err := json.Unmarshal(r.Value, &enrolment); err != nil {
			return fmt.Errorf("%v: %w", &r, err)
		}

		got[r.Key] = append(got[r.Key], enrolmentRecord(enrolment.Student, enrolment.Course, r.Headers["ce_time"]))
	}

	return compareMaps("the outbound topic", got, want, slices.Equal)
}
