"""The bridge on a mock of jupyter_client 7. tests/sandbox runs it on a real, later version."""

from queue import Empty
from unittest.mock import Mock

import pytest

from creto._kernel_bridge import Kernel, KernelError


def test_silent_kernel_is_interrupted_and_its_death_is_reported() -> None:
    started = {
        "parent_header": {"msg_id": "request"},
        "msg_type": "execute_input",
        "content": {"execution_count": 1},
    }
    kernel = Kernel.__new__(Kernel)
    # Version 7 has no synchronous channels, only these methods.
    kernel.client = Mock(spec=["execute", "kernel_info", "get_iopub_msg", "get_shell_msg"])
    kernel.client.get_iopub_msg.side_effect = kernel.client.get_shell_msg.side_effect = Empty
    kernel.discard_output()

    kernel.client.execute.return_value = "request"
    kernel.client.get_iopub_msg.side_effect = [started, Empty, Empty]
    kernel.manager = Mock(is_alive=Mock(side_effect=[True, False]))
    with pytest.raises(KernelError, match="kernel_died"):
        list(kernel.execute("", Mock(has_left=Mock(side_effect=[False, True]))))
    kernel.manager.interrupt_kernel.assert_called_once()
    assert all("timeout" in call.kwargs for call in kernel.client.get_iopub_msg.call_args_list)
