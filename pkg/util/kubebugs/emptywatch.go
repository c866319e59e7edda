package kubebugs

import (
	"errors"
	"reflect"

	"k8s.io/apimachinery/pkg/watch"
)

// AnsweredWatch takes the results of a call that starts a watch, and fails unless the API server has
// answered. If its connections time out or are closed, client-go returns an empty watch and no error.
func AnsweredWatch(started watch.Interface, err error) (watch.Interface, error) {
	if reflect.TypeOf(started) == reflect.TypeOf(watch.NewEmptyWatch()) {
		return nil, errors.New("the API server does not answer")
	}
	return started, err
}
