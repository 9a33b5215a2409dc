package pgstore

import "testing"

func TestClasses(t *testing.T) {
	for code, want := range map[string]class{
		"22001": data,        // string_data_right_truncation
		"23505": data,        // unique_violation
		"54000": data,        // program_limit_exceeded: a text that is too long for its index
		"55P03": unavailable, // lock_not_available
		"40001": again,       // serialization_failure
		"57P01": unavailable, // admin_shutdown
		"42703": other,       // undefined_column
	} {
		if got := classOf(code); got != want {
			t.Errorf("%s is of class %v, want %v", code, got, want)
		}
	}
}

// Retrying cannot help if a trigger rejects an event, and would block all other streams.
func TestExceptionsOfTriggersConcernTheEvent(t *testing.T) {
	const raiseException = "P0001"
	if got := classOf(raiseException); got != data {
		t.Errorf("the class of %s is %v, want %v", raiseException, got, data)
	}
}
