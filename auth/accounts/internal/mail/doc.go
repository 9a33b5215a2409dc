// Package mail sends the mails of the accounts feature over SMTP. For development, it can write them to a folder
// instead.
package mail
