package pg

import (
	"encoding/binary"
	"strconv"
	"strings"
)

// Numeric is a value of the type numeric, as digits with an optional minus sign and decimal point, such as "-11.70".
// Other texts are not valid.
type Numeric string

// appendBinary appends the number in the binary format of numeric_recv: a header, and then digits of the base 10,000,
// which are aligned at the decimal point. The server removes leading and trailing zeros.
func (n Numeric) appendBinary(data []byte) []byte {
	const (
		// groupSize is the number of decimal digits in one digit of the format.
		groupSize    = 4
		negativeSign = 0x4000
	)

	unsigned, isNegative := strings.CutPrefix(string(n), "-")
	whole, decimals, _ := strings.Cut(unsigned, ".")
	wholeGroups := (len(whole) + groupSize - 1) / groupSize
	decimalGroups := (len(decimals) + groupSize - 1) / groupSize
	sign := 0
	if isNegative {
		sign = negativeSign
	}

	// The weight is the exponent of the first digit.
	weight := wholeGroups - 1
	for _, field := range [...]int{wholeGroups + decimalGroups, weight, sign, len(decimals)} {
		data = binary.BigEndian.AppendUint16(data, uint16(field))
	}

	leadingZeros := strings.Repeat("0", wholeGroups*groupSize-len(whole))
	trailingZeros := strings.Repeat("0", decimalGroups*groupSize-len(decimals))
	digits := leadingZeros + whole + decimals + trailingZeros
	for ; digits != ""; digits = digits[groupSize:] {
		group, _ := strconv.Atoi(digits[:groupSize]) // a valid Numeric has only digits
		data = binary.BigEndian.AppendUint16(data, uint16(group))
	}

	return data
}
