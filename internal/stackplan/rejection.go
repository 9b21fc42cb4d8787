package stackplan

import "regexp"

// nextService matches the start of another service's error in the managers' message.
var nextService = regexp.MustCompile(`; (service ([\w-]+)[: ])`)

// Rejection is one error in the managers' rejection of a deploy.
type Rejection struct {
	// Service is the service that the error is about. It is empty for the first error.
	Service string
	Message string
}

// SplitRejection splits the managers' message, which joins the errors of all services on one line.
func SplitRejection(message string) (all []Rejection) {
	service, start := "", 0
	for _, at := range nextService.FindAllStringSubmatchIndex(message, -1) {
		all = append(all, Rejection{service, message[start:at[0]]})
		service, start = message[at[4]:at[5]], at[2]
	}
	return append(all, Rejection{service, message[start:]})
}
