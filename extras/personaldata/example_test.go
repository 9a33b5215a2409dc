package personaldata_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
)

// A person asks for a copy of their data, and then for its erasure.
func ExampleErase() {
	var app *cqrsflow.App  // a running App with personaldata.Part()
	app = app.Privileged() // in a request, use the caller's context instead
	ctx := context.Background()

	data, err := personaldata.Export(ctx, app, "g-17")
	if err != nil {
		log.Fatal(err)
	}

	if err := json.NewEncoder(os.Stdout).Encode(data); err != nil {
		log.Fatal(err)
	}

	receipt, err := personaldata.Erase(ctx, app, "g-17")
	if err != nil {
		log.Fatal(err) // the erasure may have begun; call Erase again
	}

	fmt.Print(receipt)
	if receipt.Status == personaldata.StatusPending {
		fmt.Println("Call Erase again later.")
	}
}
