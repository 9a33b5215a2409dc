// Command shoppers sends simulated customers to a running shop that tests a shipping fee in an experiment. A second run
// with the same seed sends the same commands, and changes nothing.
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
	visits := shoppers.Visits{Concurrent: 4}
	flag.IntVar(&visits.Customers, "customers", 6000, "number of customers, with one order each")
	flag.Uint64Var(&visits.Seed, "seed", 1, "determines the customers")
	flag.Float64Var(&visits.People.Buy, "buy", 0.55, "share of customers who pay if there is no fee")
	flag.Float64Var(&visits.People.TopUp, "top-up", 0.4,
		"share of the customers facing a fee who buy one more item to avoid it")
	flag.Float64Var(&visits.People.Leave, "leave", 0.03,
		"share of the customers charged a fee who leave instead of paying")
	flag.Usage = func() {
		fmt.Fprintln(flag.CommandLine.Output(), "usage: shoppers [flags] EXPERIMENT")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}

	if err := run(&visits, flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "shoppers:", err)
		os.Exit(1)
	}
}

// run simulates the visits in an experiment, and prints a summary.
func run(visits *shoppers.Visits, experiment string) error {
	shop, err := findShop()
	if err != nil {
		return err
	}

	report, err := visits.Try(context.Background(), shop, experiment)
	if err != nil {
		return err
	}

	fmt.Printf("%d customers came: %d paid, of whom %d bought one more item, and %d left.\n",
		report.Customers, report.Paid, report.ToppedUp, report.Cancelled)
	return nil
}

// findShop reads the shop's address and token from the environment, or else from the file of a running dev command.
func findShop() (shoppers.Server, error) {
	shop := shoppers.Server{Server: os.Getenv("CQRSFLOW_SERVER"), Token: os.Getenv("CQRSFLOW_TOKEN")}
	if shop.Server != "" {
		return shop, nil
	}

	const hint = "set CQRSFLOW_SERVER and CQRSFLOW_TOKEN, or run this where dev runs"
	data, err := os.ReadFile(".cqrsflow/dev.json")
	if err != nil {
		return shoppers.Server{}, fmt.Errorf("%s: %w", hint, err)
	}

	if err := json.Unmarshal(data, &shop); err != nil {
		return shoppers.Server{}, fmt.Errorf("%s: %w", hint, err)
	}

	return shop, nil
}
