package model

// Stage is a part of the work on a plan, in words for people.
type Stage string

// The stages, in their order. Pods are placed several times, as several plans are compared.
const (
	StageExamining  Stage = "examining pods"
	StagePlacing    Stage = "placing pods"
	StageExplaining Stage = "explaining pods without a place"
)

// Progress says how far a plan is.
type Progress struct {
	Stage Stage
	// Done and Total count the pods of this pass. Done starts at 0 in each.
	Done, Total int
}
