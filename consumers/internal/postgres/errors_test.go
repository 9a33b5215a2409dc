package postgres

import "testing"

func TestErrorClasses(t *testing.T) {
	for code, want := range map[string]errorClass{
		"22001": classData,        // string_data_right_truncation
		"23505": classData,        // unique_violation
		"54000": classData,        // program_limit_exceeded: a text that is too long for its index
		"55P03": classUnavailable, // lock_not_available
		"40001": classConflict,    // serialization_failure
		"57P01": classUnavailable, // admin_shutdown
		"42703": classUnknown,     // undefined_column
	} {
		if got := classOf(code); got != want {
			t.Errorf("%s is of class %v, want %v", code, got, want)
		}
	}
}

// Retrying cannot help if a trigger rejects an event, and would block all other streams.
func TestExceptionsOfTriggersConcernTheEvent(t *testing.T) {
	const raiseException = "P0001"
	if got := classOf(raiseException); got != classData {
		t.Errorf("the class of %s is %v, want %v", raiseException, got, classData)
	}
}
