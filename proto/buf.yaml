version: v2
lint:
  use: [STANDARD]
  except:
    # Several calls share one message type for their progress streams.
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_RESPONSE_STANDARD_NAME
breaking:
  # WIRE_JSON would allow the removal of a method, a service or a message.
  use: [FILE]
