// This file compiles only if c/module.h agrees with the headers of one release of NVIDIA's open kernel
// module. With that release's source in the directory $S:
//
//	cc -w -fsyntax-only -isystem $S/src/common/sdk/nvidia/inc -isystem $S/src/nvidia/arch/nvalloc/unix/include layout.c
#include <stddef.h>

#include "nvos.h"
#include "nvstatus.h"
#include "nv_escape.h"
#include "class/cl0040.h"
#include "class/cl2080.h"
#include "class/clc637.h"
#include "ctrl/ctrl0000/ctrl0000client.h"
#include "ctrl/ctrl2080/ctrl2080fb.h"
#include "ctrl/ctrl2080/ctrl2080gpu.h"

#include "../c/module.h"

#define SAME(ours, theirs) _Static_assert((long)(ours) == (long)(theirs), #ours)
#define SAME_SIZE(ours, theirs) SAME(sizeof(struct ours), sizeof(theirs))
#define SAME_FIELD(ours, field, theirs, their_field)                   \
	SAME(offsetof(struct ours, field), offsetof(theirs, their_field)); \
	SAME(sizeof((struct ours *)0)->field, sizeof((theirs *)0)->their_field)

SAME(STATUS_OK, NV_OK);
SAME(STATUS_NO_MEMORY, NV_ERR_NO_MEMORY);

SAME(REQUEST_FREE, REQUEST(NV_ESC_RM_FREE, sizeof(NVOS00_PARAMETERS)));
SAME_FIELD(free_request, client, NVOS00_PARAMETERS, hRoot);
SAME_FIELD(free_request, handle, NVOS00_PARAMETERS, hObjectOld);

#define CREATE_FIELD(field, theirs)                               \
	SAME_FIELD(create_request, field, NVOS21_PARAMETERS, theirs); \
	SAME_FIELD(create_request, field, NVOS64_PARAMETERS, theirs)
SAME(REQUEST_CREATE, REQUEST(NV_ESC_RM_ALLOC, sizeof(NVOS21_PARAMETERS)));
SAME(REQUEST_CREATE_WITH_RIGHTS, REQUEST(NV_ESC_RM_ALLOC, sizeof(NVOS64_PARAMETERS)));
CREATE_FIELD(client, hRoot);
CREATE_FIELD(parent, hObjectParent);
CREATE_FIELD(handle, hObjectNew);
CREATE_FIELD(class, hClass);
CREATE_FIELD(params, pAllocParms);
SAME_FIELD(create_request, status, NVOS21_PARAMETERS, status);
SAME_FIELD(create_request, status_with_rights, NVOS64_PARAMETERS, status);

SAME(CLASS_VIDEO_MEMORY, NV01_MEMORY_LOCAL_USER);
SAME(CLASS_SUBDEVICE, NV20_SUBDEVICE_0);
SAME(CLASS_INSTANCE_REFERENCE, AMPERE_SMC_PARTITION_REF);
SAME_FIELD(memory_params, bytes, NV_MEMORY_ALLOCATION_PARAMS, size);
SAME_FIELD(instance_reference_params, id, NVC637_ALLOCATION_PARAMETERS, swizzId);

#define HEAP_FIELD(field, theirs) SAME_FIELD(heap_request, field, NVOS32_PARAMETERS, theirs)
SAME(REQUEST_HEAP, REQUEST(NV_ESC_RM_VID_HEAP_CONTROL, sizeof(NVOS32_PARAMETERS)));
HEAP_FIELD(client, hRoot);
HEAP_FIELD(parent, hObjectParent);
HEAP_FIELD(function, function);
HEAP_FIELD(status, status);
HEAP_FIELD(handle, data.Free.hMemory);
HEAP_FIELD(handle, data.AllocSize.hMemory);
HEAP_FIELD(flags, data.AllocSize.flags);
HEAP_FIELD(attributes, data.AllocSize.attr);
HEAP_FIELD(bytes, data.AllocSize.size);
SAME(HEAP_ALLOCATE, NVOS32_FUNCTION_ALLOC_SIZE);
SAME(HEAP_FREE, NVOS32_FUNCTION_FREE);
SAME(FLAG_ONLY_ADDRESSES, NVOS32_ALLOC_FLAGS_VIRTUAL);
// The headers write a field of bits as "HIGHEST:LOWEST".
SAME(ATTRIBUTE_LOCATION, (2 << (1 ? NVOS32_ATTR_LOCATION)) - (1 << (0 ? NVOS32_ATTR_LOCATION)));
SAME(LOCATION_VIDEO_MEMORY, NVOS32_ATTR_LOCATION_VIDMEM);

#define CONTROL_FIELD(field, theirs) SAME_FIELD(control_request, field, NVOS54_PARAMETERS, theirs)
SAME(REQUEST_CONTROL, REQUEST(NV_ESC_RM_CONTROL, sizeof(NVOS54_PARAMETERS)));
CONTROL_FIELD(client, hClient);
CONTROL_FIELD(object, hObject);
CONTROL_FIELD(command, cmd);
CONTROL_FIELD(params, params);
CONTROL_FIELD(size, paramsSize);
CONTROL_FIELD(status, status);

SAME(COMMAND_ADDRESS_SPACE, NV0000_CTRL_CMD_CLIENT_GET_ADDR_SPACE_TYPE);
SAME_SIZE(address_space_params, NV0000_CTRL_CLIENT_GET_ADDR_SPACE_TYPE_PARAMS);
SAME_FIELD(address_space_params, handle, NV0000_CTRL_CLIENT_GET_ADDR_SPACE_TYPE_PARAMS, hObject);

SAME(COMMAND_UUID, NV2080_CTRL_CMD_GPU_GET_GID_INFO);
SAME_SIZE(uuid_params, NV2080_CTRL_GPU_GET_GID_INFO_PARAMS);
SAME_FIELD(uuid_params, text, NV2080_CTRL_GPU_GET_GID_INFO_PARAMS, data);
SAME(0, NV2080_GPU_CMD_GPU_GET_GID_FLAGS_FORMAT_ASCII);

// Newer drivers have only the second form.
#ifdef NV2080_CTRL_CMD_FB_GET_INFO
SAME(COMMAND_SIZES, NV2080_CTRL_CMD_FB_GET_INFO);
SAME_SIZE(sizes_params, NV2080_CTRL_FB_GET_INFO_PARAMS);
SAME_FIELD(sizes_params, count, NV2080_CTRL_FB_GET_INFO_PARAMS, fbInfoListSize);
SAME_FIELD(sizes_params, list, NV2080_CTRL_FB_GET_INFO_PARAMS, fbInfoList);
#endif
SAME(COMMAND_SIZES_V2, NV2080_CTRL_CMD_FB_GET_INFO_V2);
SAME_FIELD(sizes_v2_params, count, NV2080_CTRL_FB_GET_INFO_V2_PARAMS, fbInfoListSize);
SAME(offsetof(struct sizes_v2_params, list), offsetof(NV2080_CTRL_FB_GET_INFO_V2_PARAMS, fbInfoList));
SAME_SIZE(size_entry, NV2080_CTRL_FB_INFO);
SAME_FIELD(size_entry, kib, NV2080_CTRL_FB_INFO, data);

SAME(SIZE_RAM, NV2080_CTRL_FB_INFO_INDEX_RAM_SIZE);
SAME(SIZE_TOTAL_RAM, NV2080_CTRL_FB_INFO_INDEX_TOTAL_RAM_SIZE);
SAME(SIZE_HEAP, NV2080_CTRL_FB_INFO_INDEX_HEAP_SIZE);
SAME(SIZE_MAPPABLE_HEAP, NV2080_CTRL_FB_INFO_INDEX_MAPPABLE_HEAP_SIZE);
SAME(SIZE_HOST_RESERVE, NV2080_CTRL_FB_INFO_INDEX_FB_TAX_SIZE_KB);
SAME(SIZE_LARGEST_FREE_REGION, NV2080_CTRL_FB_INFO_INDEX_LARGEST_FREE_REGION_SIZE_KB);
SAME(SIZE_HEAP_FREE, NV2080_CTRL_FB_INFO_INDEX_HEAP_FREE);
SAME(SIZE_USABLE_RAM, NV2080_CTRL_FB_INFO_INDEX_USABLE_RAM_SIZE);
