name: GPU report
description: The result of make try-real on a real GPU, whether it passed or not.
title: "GPU report: "
body:
  - type: textarea
    id: report
    attributes:
      label: The report
      description: Read the file `apportion-report-NUMBER.txt`, and drag it here. You need no cluster and no support bundle.
    validations:
      required: true
  - type: input
    id: machine
    attributes:
      label: What kind of machine is it?
      placeholder: A desktop, a notebook service, a batch job or a cloud VM
  - type: textarea
    id: more
    attributes:
      label: Anything else?
      description: What was unclear, and the results of further steps of docs/guides/first-hour.md if you ran them.
