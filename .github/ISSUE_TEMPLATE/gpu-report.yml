name: GPU report
description: The results of make try-real, make test-gpu or make demo GPUS=real, whether they passed or not.
title: "GPU report: "
body:
  - type: textarea
    id: report
    attributes:
      label: The reports
      description: Read the files `apportion-report-NUMBER.txt`, and drag them here. Add anything that was unclear.
    validations:
      required: true
  - type: input
    id: machine
    attributes:
      label: What kind of machine is it?
      placeholder: A desktop, a notebook service, a batch job or a cloud VM
