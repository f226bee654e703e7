package models

// Status is one gateway's view of its deployments. It has no credentials, and of URLs only the host.
type Status struct {
	Problem string   // why the gateway cannot serve calls; the other fields can then be zero
	Book    string   // the ID of its price book
	Named   []string // the models that deployments name
	// NoProvider means that the gateway has no deployments on purpose, because people have seats.
	NoProvider bool
	// Served returns every priced name that requests can use, sorted.
	Served func() []string
	// Deployments returns those that would get a call to a model.
	Deployments func(model string) []Deployment
}

// Deployment is a deployment of one model.
type Deployment struct {
	Name, Host      string
	Provider, Model string // as the price book and policies name them
	Revision        [8]byte
	Health          string
	Failing         bool
}
