lr: 0.01
hydra:
  job:
    chdir: true
