package why

// Advisers make the advice that the tests follow, by the names of their functions.
var Advisers = map[string]func(*Answer) string{
	"changeText":      (*Answer).changeText,
	"smallerText":     (*Answer).smallerText,
	"replicasText":    (*Answer).replicasText,
	"adminAccessText": (*Answer).adminAccessText,
}

// The values behind advice that an [Answer] has no field for.
var (
	ReplicaResource  = (*Answer).replicaResource
	CapacitiesToZero = (*Answer).capacitiesToZero
)
