// Package proxy implements the gateway, the public entry point of cqrsflow. The gateway is in front of the backends for
// commands, queries and accounts, which run in this process or on other hosts. It admits or rejects each request,
// forwards it, and filters the response.
package proxy
