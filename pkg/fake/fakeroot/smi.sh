#!/bin/sh
# nvidia-smi of a fake machine. Like the real one it shows the GPUs whose device
# nodes the container has.
driver=@DRIVER@
cuda=@CUDA@

devices() {
	cat <<'END'
@DEVICES@
END
}

# lower_memory lowers memory to the MiB of the container's shares of the GPU, as the memory library does.
lower_memory() {
	sum=0
	for file in "@SHARES@/$uuid"/*; do
		[ -r "$file" ] && read -r bytes <"$file" || return 0
		sum=$((sum + bytes / 1048576))
	done
	[ "$sum" -ge "$memory" ] || memory=$sum
}

# each calls "$1" for every GPU and MIG device whose device node is here.
each() {
	index=0 shown=no
	devices | {
		while IFS='|' read -r kind number uuid name address memory state; do
			case "$kind" in
			gpu)
				shown=no
				[ -e "/dev/nvidia$number" ] || continue
				shown=yes
				"$1"
				index=$((index + 1))
				;;
			mig)
				[ "$shown" = yes ] && [ -e "/dev/nvidia-caps/nvidia-cap$number" ] && "$1"
				;;
			esac
		done
		if [ "$index" -eq 0 ]; then
			echo "No devices were found"
			exit 6
		fi
	}
}

list() {
	case "$kind" in
	gpu)
		if [ "$state" = lost ]; then
			echo "Unable to determine the device handle for GPU$index: $address: GPU is lost."
		else
			echo "GPU $index: $name (UUID: $uuid)"
		fi
		;;
	mig) printf '  MIG %-15s Device %2s: (UUID: %s)\n' "$name" "$address" "$uuid" ;;
	esac
}

row() {
	[ "$kind" = gpu ] || return 0
	if [ "$state" = lost ]; then
		memory=lost
	else
		lower_memory
		memory="${memory}MiB"
	fi
	printf '| %3s  %-46s %-14s %10s |\n' "$index" "$name" "$address" "$memory"
}

# find_gpu sets uuid and name to those of the GPU with the UUID, PCI address or index "$1". While
# any GPU is lost NVML finds none by UUID.
find_gpu() {
	wanted=$1
	gpu=$(devices | {
		index=0 found='' lost=no
		while IFS='|' read -r kind _ uuid name address _ state; do
			[ "$kind" = gpu ] || continue
			[ "$state" = ok ] || lost=yes
			case "$wanted" in
			"$uuid" | "$address" | "$index") found="$state|$uuid|$name" ;;
			esac
			index=$((index + 1))
		done
		[ "$lost" = yes ] && [ "${wanted#GPU-}" != "$wanted" ] || echo "$found"
	})
	[ -n "$gpu" ] || return 1
	state=${gpu%%|*} gpu=${gpu#*|}
	uuid=${gpu%%|*} name=${gpu#*|}
	[ "$state" != lost ]
}

slice_name() {
	case "$1" in
	0) echo Default ;;
	1) echo Short ;;
	2) echo Medium ;;
	3) echo Long ;;
	*) return 1 ;;
	esac
}

show_slice() {
	[ "$kind" = gpu ] || return 0
	value=0
	[ ! -r "$slices/$uuid" ] || read -r value <"$slices/$uuid"
	printf '| %3s  %-46s %-25s |\n' "$index" "$name" "$(slice_name "$value")"
}

# compute_policy shows the time slices or sets one. They are files in the machine's
# folder, which only the node's own programs see.
compute_policy() {
	slices=${0%/root/*}/timeslices
	target='' value='' show=no
	while [ $# -gt 0 ]; do
		case "$1" in
		-l | --list) show=yes ;;
		-i | --id) target=${2-} && shift ;;
		--set-timeslice) value=${2-} && shift ;;
		--set-timeslice=*) value=${1#*=} ;;
		*)
			echo "Invalid combination of input arguments. $1 is not known."
			exit 2
			;;
		esac
		shift
	done
	if [ "$show" = yes ]; then
		each show_slice
		return
	fi
	if ! name_of_slice=$(slice_name "$value"); then
		echo "Invalid timeslice: \"$value\" is not 0 (Default), 1 (Short), 2 (Medium) or 3 (Long)."
		exit 2
	fi
	if ! find_gpu "$target"; then
		echo "No devices were found with the identifier \"$target\"."
		exit 6
	fi
	if [ "$slices" = "$0/timeslices" ]; then
		echo "Unable to set timeslice for GPU $uuid: Insufficient Permissions"
		exit 4
	fi
	mkdir -p "$slices" && echo "$value" >"$slices/.$uuid" && mv "$slices/.$uuid" "$slices/$uuid" || exit 255
	echo "Successfully set timeslice policy for GPU $uuid to $name_of_slice"
}

# query prints the fields "$2" of the GPU "$1", as --format=csv,noheader,nounits does.
query() {
	find_gpu "$1" || exit 6
	line='' IFS=,
	for field in $2; do
		case "$field" in
		name) value=$name ;;
		memory.total)
			memory=$(devices | grep -F "|$uuid|" | cut -d '|' -f 6)
			lower_memory
			value=$memory
			;;
		driver_version) value=$driver ;;
		*) value='[N/A]' ;;
		esac
		line="$line, $value"
	done
	echo "${line#, }"
}

# query_row prints the fields of each GPU, and nothing for a partition.
query_row() {
	[ "$kind" != gpu ] || (query "$uuid" "$fields")
}

case "${1-}" in
-L | --list-gpus)
	each list
	;;
-i)
	# Only "-i GPU -pm MODE". The mode of a fake GPU is always on.
	[ "${3-}" = -pm ] && find_gpu "${2-}" || exit 6
	echo "Set the persistence mode of GPU $uuid to ${4-}."
	;;
--id=*)
	query "${1#*=}" "${2#--query-gpu=}"
	;;
--query-gpu=*)
	fields=${1#*=}
	each query_row
	;;
compute-policy)
	shift
	compute_policy "$@"
	;;
"")
	line='+--------------------------------------------------------------------------------+'
	echo "$line"
	printf '| %-78s |\n' "NVIDIA-SMI $driver    Driver Version: $driver    CUDA Version: $cuda"
	echo "$line"
	each row
	status=$?
	[ "$status" -eq 0 ] && echo "$line"
	exit "$status"
	;;
*)
	echo "nvidia-smi of a fake GPU knows only -L, --query-gpu, compute-policy and no argument, not: $*" >&2
	exit 2
	;;
esac
