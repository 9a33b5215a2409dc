package causation

import (
	"strconv"
	"strings"
)

// indexSeparator precedes the index in the ID of a reactor's command.
const indexSeparator = "."

// IndexedID returns the ID of one of the commands of one type that a reactor sends to one stream for one event. firstID
// is the ID of the first of these commands, whose index is 0.
func IndexedID(firstID string, index int) string {
	if index == 0 {
		return firstID
	}

	return firstID + indexSeparator + strconv.Itoa(index)
}

// SplitID reverses IndexedID.
func SplitID(id string) (firstID string, index int) {
	firstID, number, _ := strings.Cut(id, indexSeparator)
	index, _ = strconv.Atoi(number) // 0 without a number
	return firstID, index
}
