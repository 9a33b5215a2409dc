package api

// Route is an endpoint with its handler.
type Route struct {
	Endpoint
	// Handle writes the response. If it returns an error, the server responds with the corresponding problem.
	Handle func(*Call) error
}

// Table lists endpoints, each with the method of H that serves it. The endpoints can be listed without an H.
type Table[H any] []struct {
	Endpoint
	Handle func(H, *Call) error
}

// Endpoints returns the endpoints of the table.
func (t Table[H]) Endpoints() (endpoints []Endpoint) {
	for _, row := range t {
		endpoints = append(endpoints, row.Endpoint)
	}

	return endpoints
}

// Routes returns the endpoints of the table, served by a handler.
func (t Table[H]) Routes(handler H) (routes []Route) {
	for _, row := range t {
		routes = append(routes, Route{row.Endpoint, func(call *Call) error { return row.Handle(handler, call) }})
	}

	return routes
}
