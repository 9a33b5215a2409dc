// Package pages serves cqrsflow's web pages: streams with their events and the states between them, read models, forms
// for commands, users and experiments. Pages are rendered on the server. They also work without JavaScript, which only
// saves clicks.
//
// The console has no permissions of its own. It sends every request to the public API, through the gateway, with the
// access token of the logged-in user. If the API rejects a request, the page shows the API's response. The tokens are
// in a cookie that only the console can decrypt (see session), so several consoles only need to share the encryption
// keys.
package pages
