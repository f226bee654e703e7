# Everything is local: buf asks no registry. `make generate` copies buf/validate from the module cache.
version: v2
lint:
  ignore:
    - buf
  use:
    - STANDARD
  except:
    # Services are named by their room (Ledger, Meter, …) and share request and response messages where they are the same thing.
    - SERVICE_SUFFIX
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
    - RPC_REQUEST_RESPONSE_UNIQUE
breaking:
  use:
    - WIRE_JSON
