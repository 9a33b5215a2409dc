// Command shoppers lets simulated customers come to a running shop that tries a shipping fee in an experiment. With the
// same seed, the same customers come, and change nothing.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"

	"github.com/cqrsflow/cqrsflow/examples/shop/shoppers"
)

func main() {
	v := shoppers.Visits{Concurrent: 4}
	flag.IntVar(&v.Customers, "customers", 6000, "number of customers, with one order each")
	flag.Uint64Var(&v.Seed, "seed", 1, "determines the customers")
	flag.Float64Var(&v.People.Buy, "buy", 0.55, "share of customers who pay if there is no fee")
	flag.Float64Var(&v.People.TopUp, "top-up", 0.4,
		"share of the customers facing a fee who buy one more item to avoid it")
	flag.Float64Var(&v.People.Leave, "leave", 0.03, "share of the customers charged a fee who leave instead of paying")
	flag.Usage = func() {
		fmt.Fprintln(flag.CommandLine.Output(), "usage: shoppers [flags] EXPERIMENT")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}

	shop, err := find()
	var r shoppers.Report
	if err == nil {
		r, err = v.Try(context.Background(), shop, flag.Arg(0))
	}

	if err != nil {
		fmt.Fprintln(os.Stderr, "shoppers:", err)
		os.Exit(1)
	}

	fmt.Printf("%d customers came: %d paid, of whom %d bought one more item, and %d left.\n",
		r.Customers, r.Paid, r.ToppedUp, r.Cancelled)
}

// find takes the shop from the environment, or else from a running dev.
func find() (s shoppers.Server, err error) {
	s = shoppers.Server{Server: os.Getenv("CQRSFLOW_SERVER"), Token: os.Getenv("CQRSFLOW_TOKEN")}
	if s.Server != "" {
		return s, nil
	}

	b, err := os.ReadFile(".cqrsflow/dev.json")
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	if err != nil {
		err = fmt.Errorf("set CQRSFLOW_SERVER and CQRSFLOW_TOKEN, or run this where dev runs: %w", err)
	}

	return s, err
}
