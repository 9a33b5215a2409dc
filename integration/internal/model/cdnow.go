package model

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// CDNOWTotals contains the totals of the whole CDNOW file (a public data set with the purchases of a CD shop), as
// published with it.
var CDNOWTotals = Totals{Orders: 69_659, Customers: 23_570, Units: 167_881, Cents: 250_031_563}

// CDNOWEnv names the environment variable that makes tests import the whole file if it is set to "full".
const CDNOWEnv = "CQRSFLOW_CDNOW"

// CDNOW copies the first n purchases of the compressed CDNOW file, or all if n is 0, to a new file. It returns the
// file's path and the orders expected from its import, each placed and paid on its date.
func CDNOW(t testing.TB, path string, n int) (file string, want Shop) {
	t.Helper()
	compressed, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer compressed.Close()
	unzipped, err := gzip.NewReader(compressed)
	if err != nil {
		t.Fatal(err)
	}

	text, err := io.ReadAll(unzipped)
	if err != nil {
		t.Fatal(err)
	}

	lines := strings.SplitAfter(string(text), "\n")
	if n > 0 && n+1 < len(lines) {
		lines = lines[:n+1] // the first line is a header
	}

	file = filepath.Join(t.TempDir(), "cdnow.txt")
	if err := os.WriteFile(file, []byte(strings.Join(lines, "")), 0o600); err != nil {
		t.Fatal(err)
	}

	if want, err = parse(strings.NewReader(strings.Join(lines[1:], ""))); err != nil {
		t.Fatal(err)
	}

	return file, want
}

// parse reads data lines: customer, date, number of CDs, dollars.
func parse(r io.Reader) (Shop, error) {
	shop := Shop{}
	for scanner := bufio.NewScanner(r); scanner.Scan(); {
		if strings.TrimSpace(scanner.Text()) == "" {
			continue
		}

		fields := strings.Fields(scanner.Text())
		if len(fields) != 4 || len(fields[1]) != 8 {
			return nil, fmt.Errorf("data line %d is %q", len(shop)+1, scanner.Text())
		}

		units, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			return nil, err
		}

		cents, err := strconv.ParseInt(strings.Replace(fields[3], ".", "", 1), 10, 64) // always two decimals
		if err != nil {
			return nil, err
		}

		shop[fmt.Sprintf("cdnow-%d", len(shop)+1)] = Order{
			Customer: "cdnow-" + fields[0],
			Status:   "paid",
			Version:  2,
			Units:    units,
			Cents:    cents,
			Day:      fields[1][:4] + "-" + fields[1][4:6] + "-" + fields[1][6:],
		}
	}

	return shop, nil
}
