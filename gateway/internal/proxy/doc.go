// Package proxy is the public entrance to cqrsflow. It stands in front of the backends for commands, queries and
// users, in this process or on other hosts. It decides whether a request may come in, forwards it, and filters the
// answer.
package proxy
