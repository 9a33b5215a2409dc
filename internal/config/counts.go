package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// hasCounts reports whether a key belongs to a setting that maps names to numbers.
func (s *Schema) hasCounts(key string) bool {
	setting := s.find(key)
	return setting != nil && setting.typ == reflect.TypeFor[map[string]int]()
}

// formatCounts returns the text form of such a setting, for example "customer=4,order=12".
func formatCounts[N any](counts map[string]N) string {
	var entries []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		entries = append(entries, fmt.Sprintf("%s=%v", name, counts[name]))
	}

	return strings.Join(entries, ",")
}

// parseCounts reverses formatCounts, and checks each number against the setting's bounds.
func (s *Setting) parseCounts(raw string) (map[string]int, error) {
	errInvalid := fmt.Errorf("must be a list such as order=12,customer=4, with whole numbers%s", s.Bounds())
	counts := map[string]int{}
	for entry := range strings.SplitSeq(raw, ",") {
		if strings.TrimSpace(entry) == "" {
			continue
		}

		name, number, _ := strings.Cut(entry, "=")
		name = strings.TrimSpace(name)
		count, err := parseInt(strings.TrimSpace(number))
		if err != nil || name == "" || s.checkBounds(count, parseInt) != nil {
			return nil, errInvalid
		}

		if _, isRepeated := counts[name]; isRepeated {
			return nil, fmt.Errorf("must contain each name only once")
		}

		counts[name] = int(count)
	}

	return counts, nil
}

func parseInt(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) }
