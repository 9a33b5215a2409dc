// Package mail sends the few mails that identity needs, over SMTP or, for development, into a folder.
package mail
