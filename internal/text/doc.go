// Package text handles untrusted text from users, tasks, images, hosts and other machines. Such
// text is data. It enters a message only as valid UTF-8, with limited length and without terminal
// control characters.
//
// Observed text is sanitized ([Clean], [CleanMessage]): it is always reported, with replacement characters if
// necessary. Text in a request is validated ([Check]): an invalid request is rejected with the field's name, and
// nothing is changed. Both sanitizing and validation traverse whole messages by reflection, so fields added later are
// covered automatically.
package text
