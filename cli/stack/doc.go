// Package stack is "muster stack": the services, networks, secrets, configs and
// volumes of a compose file, deployed and removed together.
//
// Package compose turns the files into objects, and the managers decide which objects change. The commands here show
// the managers' plan and wait for the services.
package stack
