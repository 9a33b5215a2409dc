package order

// Codes of rejections, with the commands that they reject. They are part of the API, and their meaning never changes.
const (
	// CodeNotFound means that the order does not exist (all commands except PlaceOrder).
	CodeNotFound = "order_not_found"
	// CodeAlreadyPlaced means that the order already exists, in whatever status (PlaceOrder).
	CodeAlreadyPlaced = "order_already_placed"
	// CodeAlreadyPaid means that the order is paid, and possibly shipped or delivered (PayOrder, AddLine, RemoveLine).
	CodeAlreadyPaid = "order_already_paid"
	// CodeNotPaid means that the order is not paid yet (ShipOrder).
	CodeNotPaid = "order_not_paid"
	// CodeAlreadyShipped means that the order is shipped, and possibly delivered (ShipOrder, CancelOrder).
	CodeAlreadyShipped = "order_already_shipped"
	// CodeNotShipped means that the order is not shipped yet (DeliverOrder).
	CodeNotShipped = "order_not_shipped"
	// CodeAlreadyDelivered means that the order is delivered (DeliverOrder).
	CodeAlreadyDelivered = "order_already_delivered"
	// CodeCancelled means that the order is cancelled (all commands except PlaceOrder, CancelOrder and AnnotateOrder).
	CodeCancelled = "order_cancelled"
	// CodeLineExists means that the order has a line with that sku (AddLine, PlaceOrder).
	CodeLineExists = "order_line_exists"
	// CodeLineNotFound means that the order has no line with that sku (RemoveLine).
	CodeLineNotFound = "order_line_not_found"
	// CodeHasOneLine means that the line is the order's only line (RemoveLine).
	CodeHasOneLine = "order_has_one_line"
	// CodeTooManyLines means that the order has MaxLines lines (AddLine).
	CodeTooManyLines = "order_has_too_many_lines"
	// CodeTooManyNotes means that the order has MaxNotes notes (AnnotateOrder).
	CodeTooManyNotes = "order_has_too_many_notes"
	// CodeCurrencyMismatch means that the line's currency differs from the order's (AddLine, PlaceOrder).
	CodeCurrencyMismatch = "currency_mismatch"
	// CodeAmountTooLarge means that the total of the line or of the order exceeds 92,233,720,368,547,758.07 (AddLine,
	// PlaceOrder).
	CodeAmountTooLarge = "amount_too_large"
)
