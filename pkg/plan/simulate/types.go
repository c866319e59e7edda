package simulate

import (
	"apportion.dev/apportion/pkg/plan/simulate/internal/diagnose"
	"apportion.dev/apportion/pkg/plan/simulate/internal/eviction"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/trial"
)

// What a plan depends on. [Input] has the objects of a cluster, and [InstanceType] is what a new node may
// become. The fields are described where the types are declared.
type (
	Input        = model.Input
	Options      = model.Options
	Nomination   = model.Nomination
	InstanceType = model.InstanceType
	MIGMode      = model.MIGMode
	Offering     = model.Offering
	NodePool     = model.NodePool
	Progress     = model.Progress
	Stage        = model.Stage
)

// A [Plan] says where pods go, and an [Explanation] where one pod fits. Both are also the JSON of the
// commands simulate and explain.
type (
	Plan          = model.Plan
	NodeClaim     = model.NodeClaim
	Survivor      = model.Survivor
	Leeway        = model.Leeway
	NodePods      = model.NodePods
	Pod           = model.Pod
	Claim         = model.Claim
	Device        = model.Device
	Unused        = model.Unused
	UnusedDevices = model.UnusedDevices
	UnusedPart    = model.UnusedPart
	NotPlaced     = model.NotPlaced
	Unplanned     = model.Unplanned
	Removal       = model.Removal
	Move          = model.Move
	Candidate     = model.Candidate
	CandidateKind = model.CandidateKind
	LowerBound    = model.LowerBound
	Totals        = model.Totals
	Explanation   = model.Explanation
)

// The kinds of candidates.
const (
	KindNode         = model.KindNode
	KindNodeClaim    = model.KindNodeClaim
	KindInstanceType = model.KindInstanceType
)

// The stages of a plan, in their order.
const (
	StageExamining  = model.StageExamining
	StagePlacing    = model.StagePlacing
	StageExplaining = model.StageExplaining
)

// Resources that an instance type's capacity has in addition to its allocatable.
const (
	ResourceNodes = model.ResourceNodes
	ResourceGPUs  = model.ResourceGPUs
)

const (
	// CapacityTypeLabel is Karpenter's label for how a node is paid for.
	CapacityTypeLabel = model.CapacityTypeLabel
	// FallbackFactor is the most that a fallback instance type may cost, as a multiple of the planned one.
	FallbackFactor = model.FallbackFactor
	// StartupTime is how long a new node is trusted to publish the devices of its instance type.
	StartupTime = snapshot.StartupTime
	// SlicesPendingTaint keeps pods from a new node until its devices are published.
	SlicesPendingTaint = snapshot.SlicesPendingTaint
	// CandidatesOfPlan is how many candidates a plan examines for its pods without a place before it
	// becomes brief.
	CandidatesOfPlan = diagnose.CandidatesOfPlan
	// Diagnoses is how many pods of a plan get a diagnosis at most.
	Diagnoses = diagnose.Diagnoses
)

// A [Comparer] gives pods that the planner's rules cannot tell apart the same [Likeness].
type (
	Comparer = snapshot.Comparer
	Likeness = snapshot.Likeness
)

// NewComparer returns a comparer for the nodes, classes and claims of an input.
func NewComparer(in *Input) *Comparer { return snapshot.NewComparer(in) }

// A [Trial] is a cluster from which a caller can take pods away, and on whose nodes it can place others.
// Each change can be undone.
type (
	Trial        = trial.Trial
	TrialOptions = trial.TrialOptions
	Mark         = trial.Mark
	Fit          = trial.Fit
	Verdict      = trial.Verdict
)

// The verdicts of a trial, in the order of its checks.
const (
	Excluded   = trial.Excluded
	Crowded    = trial.Crowded
	NoDevices  = trial.NoDevices
	Undecided  = trial.Undecided
	NoAffinity = trial.NoAffinity
	Fits       = trial.Fits
)

// An [Obstacle] keeps a pod from being evicted or moved: by [Budgets], by [MoveRules], or by [Evictions].
type (
	Obstacle     = eviction.Obstacle
	ObstacleKind = eviction.ObstacleKind
	Budgets      = eviction.Budgets
	MoveRules    = eviction.MoveRules
	Evictions    = eviction.Evictions
)

// The kinds of obstacles.
const (
	ObstacleBare           = eviction.ObstacleBare
	ObstacleEndsWithNode   = eviction.ObstacleEndsWithNode
	ObstacleGang           = eviction.ObstacleGang
	ObstacleJob            = eviction.ObstacleJob
	ObstacleAnnotation     = eviction.ObstacleAnnotation
	ObstacleNodeAnnotation = eviction.ObstacleNodeAnnotation
	ObstacleNamedClaim     = eviction.ObstacleNamedClaim
	ObstacleNotReady       = eviction.ObstacleNotReady
	ObstacleBudget         = eviction.ObstacleBudget
	ObstacleSeveralBudgets = eviction.ObstacleSeveralBudgets
	ObstacleCritical       = eviction.ObstacleCritical
	ObstacleGroup          = eviction.ObstacleGroup
	ObstacleLocalData      = eviction.ObstacleLocalData
	ObstacleNamespace      = eviction.ObstacleNamespace
	ObstacleQuota          = eviction.ObstacleQuota
	ObstacleRetries        = eviction.ObstacleRetries
	ObstacleChanged        = eviction.ObstacleChanged
	ObstacleTolerates      = eviction.ObstacleTolerates
)

// The annotations by which Karpenter and the cluster autoscaler keep a pod where it is.
const (
	DoNotDisrupt = eviction.DoNotDisrupt
	SafeToEvict  = eviction.SafeToEvict
)
