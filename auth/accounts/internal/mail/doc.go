// Package mail composes the mails of the accounts feature in the languages of their recipients, and sends them over
// SMTP. For development, it can write them to a folder instead.
//
// # Reasons
//
//   - The client prefers PLAIN and LOGIN, which are safe because the connection is encrypted or local. go-mail's own
//     order begins with SCRAM, NTLM and CRAM-MD5, which servers often offer but cannot verify for a given user.
//   - A failure is temporary, or concerns one recipient, or is the operator's problem. The enhanced status code
//     separates the last two, because Postfix reports a rejected client only at RCPT. For the same reason, `doctor`
//     continues up to RCPT.
//   - Each occasion has its own file, so translators need no conditions. No variable contains text that a user has
//     entered.
//   - A missing file falls back to another language, with a warning. Otherwise, a release that adds a mail would not
//     start.
package mail
