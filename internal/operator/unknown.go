package operator

import "strconv"

// Unknown stands for a lag or a count that could not be measured, for example because a partition has no leader.
const Unknown = -1

// UnknownOwner is the FlowPartition.Owner of a consumer group that could not be described.
const UnknownOwner = "unknown"

// Sum returns the sum of two lags or counts, which is Unknown if either is.
func Sum(a, b int64) int64 {
	if a == Unknown || b == Unknown {
		return Unknown
	}

	return a + b
}

// FormatCount returns a lag or a count as text.
func FormatCount[N int | int64](n N) string {
	if n == Unknown {
		return "unknown"
	}

	return strconv.FormatInt(int64(n), 10)
}
