version: v2
lint:
  use: [STANDARD]
  except:
    # A stream of progress is the same message whichever call reports it.
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_RESPONSE_STANDARD_NAME
breaking:
  # WIRE_JSON would allow the removal of a method, a service or a message.
  use: [FILE]
