package kafkaclient

// Complete wraps a call of package kadm, and turns the error of any topic or partition into an error of the call.
func Complete[Response interface{ Error() error }](response Response, err error) (Response, error) {
	if err != nil {
		return response, err
	}

	return response, response.Error()
}
