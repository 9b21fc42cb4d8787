package template

// Values holds the fields that templates can reference, as in Docker.
type Values struct {
	Service Service
	Node    Node
	Task    Task
	// Container is set for the tags of log drivers only.
	*Container

	calls map[string]Call
	// anyLabel makes a template accept any label key. It is set when the service's labels are not known yet.
	anyLabel bool
}

// Call is a template function in addition to the built-in ones.
type Call func(string) (string, error)

// Service is the task's service.
type Service struct {
	ID, Name string
	Labels   map[string]string
}

// Node is the node that the task runs on.
type Node struct {
	ID, Hostname string
	Platform     Platform
	// IP is the node's data path address.
	IP string
}

// Platform uses Docker's notation, such as "linux" and "x86_64".
type Platform struct {
	OS, Architecture string
}

// Task is the task; Name is SERVICE.SLOT.ID.
type Task struct {
	ID, Name, Slot string
	// ShortID is the first 8 characters of ID.
	ShortID string
	// Ordinal is the slot's number, counted from 0. Run is the number of the job run, or 0.
	Ordinal, Run string
	// IP is the task's address in the first network of its spec.
	IP string
}

// Container has the fields of Docker's log tags. Hostname is the node's hostname.
type Container struct {
	ID, FullID, Name                string
	ImageID, ImageFullID, ImageName string
	Hostname, DaemonName            string
}

// containerFields lists the fields of Container.
const containerFields = ".ID .FullID .Name .ImageID .ImageFullID .ImageName .Hostname .DaemonName"

// fields lists the fields of Values, except for individual labels.
const fields = ".Service.ID .Service.Name .Service.Labels .Node.ID .Node.Hostname .Node.IP " +
	".Node.Platform.OS .Node.Platform.Architecture .Task.ID .Task.Name .Task.Slot .Task.ShortID .Task.Ordinal .Task.IP .Task.Run"

// functions lists the allowed text/template functions and Docker's join.
const functions = "join index len and or not eq ne lt le gt ge"
