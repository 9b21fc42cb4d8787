services:
  base:
    image: base
    user: nobody
