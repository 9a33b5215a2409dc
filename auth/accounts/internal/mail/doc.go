// Package mail composes the mails of the accounts feature in the languages of their recipients, and sends them over
// SMTP. For development, it can write them to a folder instead.
package mail
